import { ApiError } from '../data/api.js';
import { html, nothing, type Content } from './elements.js';

/**
 * Keeps the fields of a form equal to what it has sent. The service ignores the values of a repeated request, so a request that may have
 * been applied can only be sent again unchanged.
 */
export class FormLock {
  isBusy = false;
  /** The action whose outcome is unknown. */
  #doubted: string | null = null;

  constructor(private readonly draw: () => void) {}

  get isReadOnly(): boolean {
    return this.isBusy || this.#doubted !== null;
  }

  get note(): Content {
    if (this.#doubted === null) return nothing;
    return html`<p><small>You can send the same again. To send something else, close the form and check the result first.</small></p>`;
  }

  forbids(action: string): boolean {
    return this.#doubted !== null && this.#doubted !== action;
  }

  /** The caller draws the form afterwards. A later rejection keeps the lock, because it does not prove that the first request failed. */
  async during(action: string, work: () => Promise<void>): Promise<void> {
    this.isBusy = true;
    this.draw();
    try {
      await work();
    } catch (error) {
      if (error instanceof ApiError && error.code === 'outcome_unknown') this.#doubted = action;
      throw error;
    } finally {
      this.isBusy = false;
    }
  }

  /** Call this when the form shows the stored values again. */
  release(): void {
    this.#doubted = null;
  }
}
