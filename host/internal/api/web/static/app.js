// The frame around all pages.
import { repeat } from './api.js';
import { html, render, useEffect, useErrorBoundary, useLayoutEffect, useState } from './html.js';
import { Finder, useShortcuts } from './keyboard.js';
import { findMaster, useConnection, useLive } from './live.js';
import { Agent, Agents } from './pages/agents.js';
import { Framework, Frameworks, Offers } from './pages/frameworks.js';
import { Machine, Machines } from './pages/maintenance.js';
import { Overview } from './pages/overview.js';
import { Plugins } from './pages/plugins.js';
import { Roles } from './pages/roles.js';
import { Account, SignIn } from './pages/signin.js';
import { Task, Tasks } from './pages/tasks.js';
import { Topology } from './pages/topology.js';
import { Why } from './pages/why.js';
import { Icon, Notice, Waiting } from './parts.js';
import { fromMesos, link, route } from './route.js';

// one is the page of a single object, and ids is how many segments of the path identify it.
const pages = [
  { name: 'overview', title: 'Overview', key: 'o', all: Overview },
  { name: 'topology', title: 'Topology', key: 'm', all: Topology },
  { name: 'tasks', title: 'Tasks', key: 't', all: Tasks, one: Task, ids: 2 },
  { name: 'frameworks', title: 'Frameworks', key: 'f', all: Frameworks, one: Framework, ids: 1 },
  { name: 'agents', title: 'Agents', key: 'a', all: Agents, one: Agent, ids: 1 },
  { name: 'maintenance', title: 'Maintenance', key: 'n', all: Machines, one: Machine, ids: 1 },
  { name: 'roles', title: 'Roles', key: 'r', all: Roles },
  { name: 'offers', title: 'Offers', key: 'e', all: Offers },
  { name: 'why', title: 'Why?', key: 'w', all: Why },
  { name: 'plugins', title: 'Plugins', key: 'p', all: Plugins },
];

const logo = new URL('logo.svg', import.meta.url).href;

function useRoute() {
  const [, set] = useState();
  useLayoutEffect(() => addEventListener('hashchange', () => set(location.hash)), []);
  for (let moved; moved = fromMesos(route());) history.replaceState(null, '', moved);
  return route();
}

function switchTheme() {
  const system = matchMedia('(prefers-color-scheme: dark)').matches ? 'dark' : 'light';
  const next = (localStorage.theme || system) === 'dark' ? 'light' : 'dark';
  document.documentElement.style.colorScheme = localStorage.theme = next === system ? '' : next;
  dispatchEvent(new Event('resize')); // canvases draw themselves again
}

const Side = ({ page, session, connection, find }) => html`<header class="side">
  <a class="brand" href="#/"><img src=${logo} alt="" /><span>Mezzo<small>${session?.cluster}</small></span></a>
  <button class="button find" onClick=${find}><${Icon} name="search" />Find<kbd>Ctrl K</kbd></button>
  <nav aria-label="Pages">${pages.map(p => html`
    <a href=${link([p.name])} aria-current=${p === page ? 'page' : null}><${Icon} name=${p.name} />${p.title}</a>`)}
  </nav>
  <div class="foot">
    ${session?.principal && html`<${Account} name=${session.principal} />`}
    <span class="state ${connection === 'live' ? 'good' : 'warn'}">${connection === 'live' ? 'Live' : 'Connecting'}</span>
    <button class="quiet" aria-label="Switch between light and dark" onClick=${switchTheme}><${Icon} name="theme" /></button>
  </div>
</header>`;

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

function Frame({ path: [name, ...path], params, connection }) {
  const { data: session } = useLive('session');
  const [finding, find] = useState(false);
  useShortcuts(pages, () => find(true));
  useEffect(() => {
    if (connection === 'lost' && session?.masters?.length > 1) return repeat(2000, signal => findMaster(session.masters, signal));
  }, [connection]);
  const page = pages.find(p => p.name === name) ?? pages[0];
  return html`
    <button class="button skip" onClick=${() => document.querySelector('main').focus()}>Skip to content</button>
    <${Side} page=${page} session=${session} connection=${connection} find=${() => find(true)} />
    <main tabindex="-1">
      <div role="alert" class="lost">${connection === 'lost' && html`
        <${Notice} tone="warn"><b>No connection to the leading master.</b> This page may be out of date. Trying again…<//>`}</div>
      <${Page} key=${link([page.name, ...path.slice(0, page.ids)])} content=${path.length >= page.ids ? page.one : page.all}
        path=${path} params=${params} session=${session} />
    </main>
    ${finding && html`<${Finder} pages=${pages} close=${() => find(false)} />`}`;
}

function App() {
  const connection = useConnection();
  const here = useRoute();
  return connection === 'signed out' ? html`<${SignIn} logo=${logo} />` : html`<${Frame} ...${here} connection=${connection} />`;
}

document.documentElement.style.colorScheme = localStorage.theme ?? '';
render(html`<${App} />`, document.getElementById('app'));
