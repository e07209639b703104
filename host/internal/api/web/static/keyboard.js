// Shortcuts, and the dialog that finds anything.
import { Dialog } from './action.js';
import { html, useLayoutEffect, useState } from './html.js';
import { useLive } from './live.js';
import { Empty, Icon } from './parts.js';
import { link } from './route.js';

// step moves the focus to the next or previous element that matches a selector.
function step(selector, by) {
  const all = [...document.querySelectorAll(selector)];
  all[Math.max(0, all.indexOf(document.activeElement) + by)]?.focus();
}

const rows = 'main td:first-child a';

export function useShortcuts(pages, openFinder) {
  useLayoutEffect(() => {
    const search = () => document.querySelector('main [type=search]');
    const keys = { '/': () => search() ? search().focus() : openFinder(), '?': openFinder, j: () => step(rows, 1), k: () => step(rows, -1) };
    for (const page of pages) keys[`g ${page.key}`] = () => { location.hash = link([page.name]); };
    let previous;
    const find = e => {
      if (e.target.closest('dialog, .screen')) return;
      if (e.ctrlKey || e.metaKey || e.altKey) return e.key === 'k' && openFinder;
      if (e.target.matches('input, select')) return e.target.type === 'search' && ['Enter', 'ArrowDown'].includes(e.key) && keys.j;
      return keys[`${previous} ${e.key}`] ?? keys[e.key];
    };
    const pressed = e => {
      const run = find(e);
      previous = e.key;
      if (!run) return;
      e.preventDefault();
      run();
    };
    addEventListener('keydown', pressed);
    return () => removeEventListener('keydown', pressed);
  }, []);
}

const Result = ({ path, name, children }) => html`<a href=${link(path)}><${Icon} name=${path[0]} /><span>${name}</span><small>${children}</small></a>`;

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
        <${Result} path=${[p.name]} name=${p.title}><kbd>g</kbd> <kbd>${p.key}</kbd><//>`)}
      ${q && ['frameworks', 'agents', 'tasks'].map(kind => html`<${Found} kind=${kind} q=${q} />`)}
      <${Empty}>Nothing matches.<//>
    </div>
    <p class="hint">In tables, <kbd>/</kbd> searches, <kbd>j</kbd> and <kbd>k</kbd> move, and <kbd>Enter</kbd> opens.</p>
  </div><//>`;
}
