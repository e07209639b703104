// The dialog that finds anything.
import { Dialog } from './action.js';
import { html, useState } from './html.js';
import { step } from './keyboard.js';
import { useLive } from './live.js';
import { Empty, Icon } from './parts.js';
import { link } from './route.js';

const Result = ({ path, url, name, children }) => html`<a href=${url ?? link(path)}><${Icon} name=${path[0]} /><span>${name}</span><small>${children}</small></a>`;

function Found({ kind, q }) {
  const { data } = useLive(kind, { q, size: 5 });
  return data?.rows.map(x => html`
    <${Result} path=${x.framework ? [kind, x.framework.id, x.id] : [kind, x.id]} name=${x.name || x.id}>${x.state} ${kind.slice(0, -1)}<//>`);
}

export function Finder({ pages, close }) {
  const [q, set] = useState('');
  const pressed = e => {
    const by = { ArrowDown: 1, ArrowUp: -1 }[e.key];
    if (by) step('.finder input, .finder a', by);
    else if (e.key === 'Enter' && e.target.matches('input')) document.querySelector('.finder a')?.click();
    else return;
    e.preventDefault();
  };
  return html`<${Dialog} label="Find" onClose=${close}><div class="finder" onKeyDown=${pressed}>
    <input aria-label="Find" placeholder="Find a task, framework, agent or page" maxlength="100" onInput=${e => set(e.target.value)} />
    <div class="results" onClick=${close}>
      ${pages.filter(p => p.name.includes(q.toLowerCase())).map(p => html`
        <${Result} path=${[p.name]} url=${p.url} name=${p.title}><kbd>g</kbd> <kbd>${p.key}</kbd><//>`)}
      ${q && ['frameworks', 'agents', 'tasks'].map(kind => html`<${Found} kind=${kind} q=${q} />`)}
      <${Empty}>Nothing matches.<//>
    </div>
    <p class="hint">In tables, <kbd>/</kbd> searches, <kbd>j</kbd> and <kbd>k</kbd> move, and <kbd>Enter</kbd> opens.</p>
  </div><//>`;
}
