/** The service passes through these phases once and in this order, but may skip one. */
const PHASES = ['starting', 'running', 'draining'] as const;
export type Phase = (typeof PHASES)[number];

export class ServicePhase {
  #current: Phase = 'starting';

  get current(): Phase {
    return this.#current;
  }

  /** Never moves backwards, so a replay that finishes after a signal cannot put a draining service back to running. */
  advanceTo(next: Phase): void {
    if (PHASES.indexOf(next) > PHASES.indexOf(this.#current)) this.#current = next;
  }
}
