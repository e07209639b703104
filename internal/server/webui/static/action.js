// Buttons that change the cluster.
import { html, useLayoutEffect, useRef, useState } from './html.js';
import { Notice } from './parts.js';

// Dialog closes on Escape or a click beside it, unless it's pinned.
export function Dialog({ label, onClose, pinned, children }) {
  const dialog = useRef();
  useLayoutEffect(() => {
    const opener = document.activeElement;
    dialog.current.showModal();
    return () => setTimeout(() => document.activeElement === document.body && opener.focus());
  }, []);
  return html`<dialog ref=${dialog} aria-label=${label} onClose=${onClose} closedby=${pinned ? 'none' : 'any'}>${children}</dialog>`;
}

// Action is a button that asks before it calls run. Its children say what will happen.
export function Action({ label, may, ...rest }) {
  const [asking, ask] = useState(false);
  return html`<div class="action">
    <button class="button" disabled=${!may.allowed} onClick=${() => ask(true)}>${label}</button>
    ${may.reason && html`<small>Not allowed: ${may.reason}</small>`}
    ${asking && html`<${Confirm} label=${label} close=${() => ask(false)} ...${rest} />`}
  </div>`;
}

// Confirm asks a question. It stays open if run fails, or if the result has a list of warnings.
export function Confirm({ label, question, run, close, children }) {
  const [{ busy, error, warnings }, set] = useState({});
  const confirm = event => {
    event.preventDefault();
    set({ busy: true });
    run().then(result => result?.warnings?.length ? set({ warnings: result.warnings }) : close(), error => set({ error }));
  };
  return html`<${Dialog} label=${question} onClose=${close} pinned=${busy}><form class="confirm" onSubmit=${confirm}>
    <h2>${question}</h2><div>${warnings ? 'Done, with these notes:' : children}</div>
    <div role="alert">
      ${error && html`<${Notice}>${error.message}<//>`}${warnings?.map(text => html`<${Notice} tone="warn">${text}<//>`)}
    </div>
    <div class="actions">
      <button type="button" class="button" onClick=${close}>${warnings ? 'Close' : 'Cancel'}</button>
      ${!warnings && html`<button class="button danger" disabled=${busy}>${busy ? 'Working…' : label}</button>`}
    </div>
  </form><//>`;
}
