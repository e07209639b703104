// Shortcuts.
import { useLayoutEffect } from './html.js';
import { link } from './route.js';

// step moves the focus to the next or previous element that matches a selector.
export function step(selector, by) {
  const all = [...document.querySelectorAll(selector)];
  all[Math.max(0, all.indexOf(document.activeElement) + by)]?.focus();
}

const rows = 'main td:first-child a';

export function useShortcuts(pages, openFinder) {
  useLayoutEffect(() => {
    const search = () => document.querySelector('main [type=search]');
    const keys = { '/': () => search() ? search().focus() : openFinder(), '?': openFinder, j: () => step(rows, 1), k: () => step(rows, -1) };
    for (const page of pages.filter(p => p.key)) keys[`g ${page.key}`] = () => { location.assign(page.url ?? link([page.name])); };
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
  }, [pages.map(p => p.url ?? p.name).join()]);
}
