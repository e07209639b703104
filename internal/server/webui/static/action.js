// Buttons that change the cluster.
import { html, useLayoutEffect, useRef, useState } from './html.js';
import { Notice } from './parts.js';

export function Dialog({ label, onClose, children }) {
  const dialog = useRef();
  useLayoutEffect(() => {
    const opener = document.activeElement;
    dialog.current.showModal();
    return () => setTimeout(() => document.activeElement === document.body && opener.focus());
  }, []);
  return html`<dialog ref=${dialog} aria-label=${label} onClose=${onClose} closedby="any">${children}</dialog>`;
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

// Confirm asks a question, and stays open with the error if run fails.
export function Confirm({ label, question, run, close, children }) {
  const [{ busy, error }, set] = useState({});
  const confirm = () => {
    set({ busy: true });
    run().then(close, error => set({ error }));
  };
  return html`<${Dialog} label=${question} onClose=${close}><div class="confirm">
    <h2>${question}</h2><p>${children}</p>
    <div role="alert">${error && html`<${Notice}>${error.message}<//>`}</div>
    <div class="actions">
      <button class="button" onClick=${close}>Cancel</button>
      <button class="button danger" disabled=${busy} onClick=${confirm}>${busy ? 'Working…' : label}</button>
    </div>
  </div><//>`;
}
