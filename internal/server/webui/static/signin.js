// Signing in and out.
import { request, usePoll } from './api.js';
import { html, useEffect, useState } from './html.js';
import { Card, Notice, Waiting, logo } from './parts.js';
import { query } from './route.js';

const session = '/auth/session';
const basic = ({ principal, secret }) => `Basic ${btoa(String.fromCharCode(...new TextEncoder().encode(`${principal}:${secret}`)))}`;

// wanted returns the page that the viewer asked for.
const wanted = () => `/${query({ ...Object.fromEntries(new URLSearchParams(location.search)), signin_error: '' })}${location.hash}`;

function enter() {
  history.replaceState(null, '', wanted());
  location.reload();
}

const Field = ({ label, ...input }) => html`<label>${label}<input class="field" required name=${label.toLowerCase()} ...${input} /></label>`;

function Method({ method: { type, name, url }, fail }) {
  const submit = authorization => e => {
    e.preventDefault();
    request(session, { method: 'POST', headers: { Authorization: authorization(Object.fromEntries(new FormData(e.target))) } }).then(enter, fail);
  };
  return {
    basic: html`<form onSubmit=${submit(basic)}>
      <${Field} label="Principal" autocomplete="username" autocapitalize="off" /><${Field} label="Secret" type="password" autocomplete="current-password" />
      <button class="button primary">Sign in</button>
    </form>`,
    token: html`<form onSubmit=${submit(form => `Bearer ${form.token.trim()}`)}>
      <${Field} label="Token" type="password" autocomplete="off" /><button class="button">Sign in with a token</button>
    </form>`,
    oidc: html`<a class="button primary" href="${url}&next=${encodeURIComponent(wanted())}">Continue with ${name}</a>`,
    certificate: html`<small>To sign in with a client certificate, add it to your browser and restart the browser.</small>`,
  }[type];
}

// SignIn offers the master's ways to sign in. replaced has, by their type, what to show in place of some.
export function SignIn({ replaced }) {
  const { data, error } = usePoll(session, 5000); // the viewer may sign in on another tab
  const [failure, set] = useState();
  // Anybody can send a link, so the address only says whether to show the master's reason.
  const refusal = failure ?? (new URLSearchParams(location.search).has('signin_error') ? data?.signin_error : undefined);
  useEffect(() => {
    document.title = 'Sign in · Mezzo';
    if (data && (data.signed_in || !data.required)) enter();
  }, [data]);
  return html`<main class="signin">
    <img src=${logo} alt="" width="48" height="48" /><h1>Sign in to Mezzo</h1>
    <${Card}>${data ? data.methods.map(method => replaced?.[method.type] ?? html`<${Method} method=${method} fail=${e => set(e.message)} />`) : html`<${Waiting} error=${error} />`}<//>
    <div role="alert">${refusal && html`<${Notice}>Signing in failed: ${refusal}<//>`}</div>
  </main>`;
}

export function Account({ name, signedOut }) {
  const { data } = usePoll(session, 60_000);
  return html`<div class="account"><b>${name}</b>
    ${data?.can_sign_out && html`<button class="quiet" onClick=${() => request(session, { method: 'DELETE' }).then(signedOut)}>Sign out</button>`}
  </div>`;
}
