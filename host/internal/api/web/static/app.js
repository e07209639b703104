// The master's pages.
import { repeat } from './api.js';
import { Finder } from './finder.js';
import { Frame, start, useRoute } from './frame.js';
import { html, useEffect, useState } from './html.js';
import { Jobs, atScheduler, enterFromScheduler, isJobPage, useLanding } from './jobs.js';
import { askThroughMaster, useTrouble } from './jobs/data.js';
import { jobPages, outOfDate, useTeam } from './jobs/team.js';
import { Usage, clusterGroups, jobGroups } from './ledger.js';
import { findMaster, leaveFollower, reconnect, useConnection, useLive } from './live.js';
import { menu } from './menu.js';
import { Agent, Agents } from './pages/agents.js';
import { Framework, Frameworks, Offers } from './pages/frameworks.js';
import { Machine, Machines } from './pages/maintenance.js';
import { Overview } from './pages/overview.js';
import { Plugins } from './pages/plugins.js';
import { Queue } from './pages/queue.js';
import { Roles } from './pages/roles.js';
import { Task, Tasks } from './pages/tasks.js';
import { Topology } from './pages/topology.js';
import { Why } from './pages/why.js';
import { Icon } from './parts.js';
import { fromMesos } from './route.js';
import { SignIn } from './signin.js';

const clusterPages = {
  overview: { all: Overview },
  queue: { all: Queue },
  topology: { all: Topology },
  tasks: { all: Tasks, one: Task, ids: 2 },
  frameworks: { all: Frameworks, one: Framework, ids: 1 },
  agents: { all: Agents, one: Agent, ids: 1 },
  maintenance: { all: Machines, one: Machine, ids: 1 },
  roles: { all: Roles },
  usage: { all: ({ params, session }) => html`<${Usage} params=${params} groups=${{ ...clusterGroups, ...session?.jobs && jobGroups }} />` },
  offers: { all: Offers },
  why: { all: Why },
  plugins: { all: Plugins },
};

const lost = html`<b>No connection to the leading master.</b> This page may be out of date. Trying again…`;

function Cluster({ connection, ...here }) {
  const { data: session } = useLive('session');
  const [finding, find] = useState(false);
  useEffect(() => {
    if (connection === 'lost' && session?.masters?.length > 1) return repeat(2000, signal => findMaster(session.masters, signal));
  }, [connection]);
  const [scheduler, setScheduler] = useState(sessionStorage.scheduler);
  const remember = url => setScheduler(sessionStorage.scheduler = url);
  const shownHere = session ? session.jobs : isJobPage(here.path[0]);
  const atJobs = shownHere && isJobPage(here.path[0]);
  useLanding(session, here.path);
  const trouble = useTrouble();
  const team = useTeam(here.path[0], atJobs && Boolean(session));
  const pages = menu({ ...clusterPages, ...shownHere && jobPages }, name => atScheduler(scheduler, name));
  return html`<${Jobs.Provider} value=${{ shownHere, remember }}>
    <${Frame} ...${here} pages=${pages} session=${atJobs ? { ...team.session, ...session } : session} instead=${atJobs && team.instead}
      name=${atJobs && team.chosen ? `Team ${team.chosen.name}` : session?.cluster} live=${connection === 'live'}
      lost=${connection === 'lost' ? lost : outOfDate(trouble)} find=${() => find(true)} signedOut=${reconnect}>
      <button class="button find" onClick=${() => find(true)}><${Icon} name="search" />Find<kbd>Ctrl K</kbd></button>
      ${atJobs && team.switcher}
    <//>
    ${finding && html`<${Finder} pages=${pages} close=${() => find(false)} />`}
  <//>`;
}

function App() {
  const connection = useConnection();
  const here = useRoute(fromMesos);
  useEffect(() => {
    if (connection === 'signed out') return repeat(2000, leaveFollower);
  }, [connection]);
  return connection === 'signed out' ? html`<${SignIn} />` : html`<${Cluster} ...${here} connection=${connection} />`;
}

askThroughMaster();
enterFromScheduler();
start(App);
