import { html, type TemplateResult } from './html.js';

/** @param wasRejected whether the previous token was wrong */
export function signIn(wasRejected: boolean, enter: (token: string) => void): TemplateResult {
  const submit = (event: SubmitEvent) => {
    event.preventDefault();
    enter((event.target as HTMLFormElement).querySelector('input')!.value);
  };
  return html`<form class="door" @submit=${submit}>
    <span class="mark">orchd</span>
    <h1 class="sr">Sign in</h1>
    <label
      >Access token
      <input
        name="token"
        type="password"
        autocomplete="current-password"
        aria-describedby="hint"
        aria-invalid=${String(wasRejected)}
        required
        autofocus
      />
    </label>
    <p id="hint" role="alert">
      ${wasRejected ? html`<span class="st dead">This token is invalid.</span> Check that you copied all of it.` : html`<small>Enter the value of <code>ORCHD_API_TOKEN</code>. This tab keeps it until you sign out or close it. If your application has its own login, log in there and reload this page.</small>`}
    </p>
    <button class="b main">Sign in</button>
  </form>`;
}
