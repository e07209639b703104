// The master's pages.
import { repeat } from './api.js';
import { Finder } from './finder.js';
import { Frame, start, useRoute } from './frame.js';
import { html, useEffect, useState } from './html.js';
import { findMaster, reconnect, useConnection, useLive } from './live.js';
import { Agent, Agents } from './pages/agents.js';
import { Framework, Frameworks, Offers } from './pages/frameworks.js';
import { Machine, Machines } from './pages/maintenance.js';
import { Overview } from './pages/overview.js';
import { Plugins } from './pages/plugins.js';
import { Roles } from './pages/roles.js';
import { Task, Tasks } from './pages/tasks.js';
import { Topology } from './pages/topology.js';
import { Why } from './pages/why.js';
import { Icon } from './parts.js';
import { fromMesos } from './route.js';
import { SignIn } from './signin.js';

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

const lost = html`<b>No connection to the leading master.</b> This page may be out of date. Trying again…`;

function Cluster({ connection, ...here }) {
  const { data: session } = useLive('session');
  const [finding, find] = useState(false);
  useEffect(() => {
    if (connection === 'lost' && session?.masters?.length > 1) return repeat(2000, signal => findMaster(session.masters, signal));
  }, [connection]);
  return html`
    <${Frame} ...${here} pages=${pages} session=${session} name=${session?.cluster} live=${connection === 'live'} lost=${connection === 'lost' && lost}
      find=${() => find(true)} signedOut=${reconnect}>
      <button class="button find" onClick=${() => find(true)}><${Icon} name="search" />Find<kbd>Ctrl K</kbd></button>
    <//>
    ${finding && html`<${Finder} pages=${pages} close=${() => find(false)} />`}`;
}

function App() {
  const connection = useConnection();
  const here = useRoute(fromMesos);
  return connection === 'signed out' ? html`<${SignIn} />` : html`<${Cluster} ...${here} connection=${connection} />`;
}

start(App);
