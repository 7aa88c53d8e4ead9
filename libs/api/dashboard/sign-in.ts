import { html, type TemplateResult } from 'lit-html';

/** @param wasRefused the token that was typed before is not the right one */
export function signIn(wasRefused: boolean, enter: (token: string) => void): TemplateResult {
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
        aria-invalid=${String(wasRefused)}
        required
        autofocus
      />
    </label>
    <p id="hint" role="alert">
      ${wasRefused ? html`<span class="st dead">This token is not right.</span> Check that you copied all of it.` : html`<small>It is the value of <code>ORCHD_API_TOKEN</code>; this tab keeps it until you sign out or close it. If your application has a login of its own, log in there and reload this page.</small>`}
    </p>
    <button class="b main">Sign in</button>
  </form>`;
}
