// The frame around all pages.
import { html, render, useErrorBoundary, useLayoutEffect, useState } from './html.js';
import { useShortcuts } from './keyboard.js';
import { Icon, Notice, Waiting, logo } from './parts.js';
import { link, route } from './route.js';
import { Account } from './signin.js';

// useRoute returns the current route. redirect can return another address for a route.
export function useRoute(redirect) {
  const [, set] = useState();
  useLayoutEffect(() => addEventListener('hashchange', () => set(location.hash)), []);
  for (let moved; moved = redirect?.(route());) history.replaceState(null, '', moved);
  return route();
}

function switchTheme() {
  const system = matchMedia('(prefers-color-scheme: dark)').matches ? 'dark' : 'light';
  const next = (localStorage.theme || system) === 'dark' ? 'light' : 'dark';
  document.documentElement.style.colorScheme = localStorage.theme = next === system ? '' : next;
  dispatchEvent(new Event('resize')); // canvases draw themselves again
}

// Page keeps the frame usable if a page can't be shown, for example because an agent sent nonsense.
function Page({ content, ...props }) {
  const [error] = useErrorBoundary(e => console.error(e));
  useLayoutEffect(() => {
    const { parentNode: menu, offsetLeft } = document.querySelector('.side [aria-current]');
    menu.scrollLeft = offsetLeft - menu.clientWidth / 3; // on a phone, it doesn't fit
    scrollTo(0, 0);
  }, []);
  return error ? html`<${Waiting} error=${error} />` : html`<${content} ...${props} />`;
}

// Frame shows the menu, with its children above it, and the page that a route selects. Each of pages has a name, a title, a key and
// the component all. one is the page of a single object, and ids is how many segments of the path identify it. An entry with a url
// is only a link.
//
// lost is a notice that the page is out of date. instead is a component that stands in for every page.
export function Frame({ pages, path: [first, ...path], params, session, name, live, lost, instead, find, signedOut, children }) {
  useShortcuts(pages, find);
  const page = pages.find(p => p.all && p.name === first) ?? pages.find(p => p.all);
  return html`
    <button class="button skip" onClick=${() => document.querySelector('main').focus()}>Skip to content</button>
    <header class="side">
      <a class="brand" href="#/"><img src=${logo} alt="" /><span>Mezzo<small>${name}</small></span></a>
      ${children}
      <nav aria-label="Pages">${pages.map(p => html`
        <a href=${p.url ?? link([p.name])} aria-current=${p === page ? 'page' : null}><${Icon} name=${p.name} />${p.title}</a>`)}
      </nav>
      <div class="foot">
        ${session?.principal && html`<${Account} name=${session.principal} signedOut=${signedOut} />`}
        <span class="state ${live ? 'good' : 'warn'}">${live ? 'Live' : 'Connecting'}</span>
        <button class="quiet" aria-label="Switch between light and dark" onClick=${switchTheme}><${Icon} name="theme" /></button>
      </div>
    </header>
    <main tabindex="-1">
      <div role="alert" class="lost">${lost && html`<${Notice} tone="warn">${lost}<//>`}</div>
      <${Page} key=${link([page.name, ...path.slice(0, page.ids)])} content=${instead || (path.length >= page.ids ? page.one : page.all)}
        path=${path} params=${params} session=${session} />
    </main>`;
}

// start shows an application.
export function start(App) {
  document.documentElement.style.colorScheme = localStorage.theme ?? '';
  render(html`<${App} />`, document.getElementById('app'));
}
