// One press of a button is one action, on the target that the button showed.

/** The button whose click is being handled. */
let pressed: HTMLButtonElement | null = null;
/** The target of each button whose request is running. lit reuses buttons, so the same element may act on another target meanwhile. */
const running = new WeakMap<HTMLButtonElement, string>();

/** A button's label contains its target, except in a job's panel, whose job is in the address. */
function targetOf(button: HTMLButtonElement): string {
  return `${location.hash} ${button.textContent}`;
}

/** Drops the second click of a double click, the repeats of a held Enter key, and a click on a button whose request is still running. */
export function dropRepeatedPresses(): void {
  const onClick = (event: MouseEvent) => {
    const button = (event.target as Element).closest('button');
    if (button === null) return;
    if (event.detail > 1 || running.get(button) === targetOf(button)) {
      event.preventDefault();
      event.stopPropagation();
    } else {
      pressed = button;
      setTimeout(() => (pressed = null));
    }
  };
  const onKey = (event: KeyboardEvent) => {
    if (event.repeat && event.key === 'Enter' && !(event.target instanceof HTMLTextAreaElement)) event.preventDefault();
  };
  addEventListener('click', onClick, { capture: true });
  addEventListener('keydown', onKey, { capture: true });
}

/** Runs the work that a click has started. The button ignores clicks until that work has finished, but all other buttons stay usable. */
export async function holdButton<T>(work: () => Promise<T>): Promise<T> {
  const button = pressed;
  if (button === null) return work();
  const target = targetOf(button);
  running.set(button, target);
  try {
    return await work();
  } finally {
    if (running.get(button) === target) running.delete(button);
  }
}

/** If `draw` reuses the focused button for another action, the focus moves to the button with the old label, or is removed. */
export function keepFocusOnTarget(draw: () => void): void {
  const focused = document.activeElement;
  if (!(focused instanceof HTMLButtonElement)) return draw();
  const label = focused.textContent;
  draw();
  if (focused.textContent === label) return;
  focused.blur();
  [...document.querySelectorAll('button')].find((button) => button.textContent === label)?.focus({ preventScroll: true });
}
