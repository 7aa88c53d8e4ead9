import type { JobTimer } from './job-entry.js';

/** A binary min-heap. Each timer knows its index, so a cancelled job is removed immediately, however distant its due time. */
export class TimerHeap {
  readonly #timers: JobTimer[] = [];

  peek(): JobTimer | undefined {
    return this.#timers[0];
  }

  push(timer: JobTimer): void {
    timer.index = this.#timers.length;
    this.#timers.push(timer);
    this.#up(timer);
  }

  remove(timer: JobTimer): void {
    const last = this.#timers.pop();
    if (last === undefined || last === timer) return;
    last.index = timer.index;
    this.#timers[last.index] = last;
    this.#up(last);
    this.#down(last);
  }

  #up(timer: JobTimer): void {
    const timers = this.#timers;
    let index = timer.index;
    while (index > 0) {
      const parentIndex = (index - 1) >> 1;
      const parent = timers[parentIndex]!;
      if (!before(timer, parent)) break;
      timers[index] = parent;
      parent.index = index;
      index = parentIndex;
    }
    timers[index] = timer;
    timer.index = index;
  }

  #down(timer: JobTimer): void {
    const timers = this.#timers;
    let index = timer.index;
    for (;;) {
      let childIndex = 2 * index + 1;
      let child = timers[childIndex];
      if (child === undefined) break;
      const right = timers[childIndex + 1];
      if (right !== undefined && before(right, child)) {
        child = right;
        childIndex++;
      }
      if (!before(child, timer)) break;
      timers[index] = child;
      child.index = index;
      index = childIndex;
    }
    timers[index] = timer;
    timer.index = index;
  }
}

function before(a: JobTimer, b: JobTimer): boolean {
  return a.dueAt < b.dueAt || (a.dueAt === b.dueAt && a.order < b.order);
}
