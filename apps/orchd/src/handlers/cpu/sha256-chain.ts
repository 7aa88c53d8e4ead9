import { createHash } from 'node:crypto';
import { chainModule } from './sha256-module.js';

const WORDS = 8;

/** Declares only what is used here, because @types/node lacks WebAssembly and the DOM types would add too much. */
declare const WebAssembly: {
  readonly Module: new (code: Uint8Array<ArrayBuffer>) => object;
  readonly Instance: new (module: object) => { readonly exports: ChainExports };
};

interface ChainExports {
  readonly memory: { readonly buffer: ArrayBuffer };
  readonly advance: (rounds: number) => void;
}

/**
 * Applies SHA-256 repeatedly to a seed. A call to node:crypto costs ten times as much as hashing 32 bytes, and allocates a Buffer. Here
 * many rounds take a single call into WebAssembly, which allocates nothing. `npm run bench -- cpu --only ways` compares the two.
 */
export class Sha256Chain {
  /** Runs more rounds. `rounds` must be at least 1. */
  readonly advance: (rounds: number) => void;
  readonly #words: DataView;

  constructor() {
    const { exports } = new WebAssembly.Instance(new WebAssembly.Module(chainModule()));
    this.advance = exports.advance;
    this.#words = new DataView(exports.memory.buffer);
  }

  begin(seed: string): void {
    const digest = createHash('sha256').update(seed, 'utf8').digest();
    for (let i = 0; i < WORDS; i++) this.#words.setUint32(4 * i, digest.readUInt32BE(4 * i), true);
  }

  digest(): string {
    const digest = Buffer.alloc(4 * WORDS);
    for (let i = 0; i < WORDS; i++) digest.writeUInt32BE(this.#words.getUint32(4 * i, true), 4 * i);
    return digest.toString('hex');
  }
}
