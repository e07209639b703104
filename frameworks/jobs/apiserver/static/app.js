// The job scheduler's pages.
import { Frame, start, useRoute } from './frame.js';
import { html } from './html.js';
import { atMaster, refresh, useTrouble } from './jobs/data.js';
import { Queue } from './jobs/queue.js';
import { jobPages, outOfDate, useTeam } from './jobs/team.js';
import { JobUsage } from './ledger.js';
import { menu } from './menu.js';
import { SignIn } from './signin.js';

// These pages cover all teams, so the viewer needn't choose one.
const acrossTeams = { queue: { all: Queue }, usage: { all: JobUsage } };

function find() {
  location.hash = '#/jobs';
  setTimeout(() => document.querySelector('main [type=search]')?.focus(), 100);
}

function Scheduler({ trouble }) {
  const here = useRoute();
  const { session, chosen, instead, switcher } = useTeam(here.path[0]);
  return html`<${Frame} ...${here} session=${session} pages=${menu({ ...jobPages, ...acrossTeams }, name => atMaster(session, [name]))}
    instead=${!Object.hasOwn(acrossTeams, here.path[0]) && instead}
    name=${chosen ? `Team ${chosen.name}` : 'Jobs'} live=${session.teams && !trouble} find=${find} signedOut=${refresh} lost=${outOfDate(trouble)}>
    ${switcher}
  <//>`;
}

// A certificate ends at the scheduler, which can't show it to the master.
const replaced = { certificate: html`<small>The job scheduler doesn't take client certificates.</small>` };

function App() {
  const trouble = useTrouble();
  return trouble?.status === 401 ? html`<${SignIn} replaced=${replaced} />` : html`<${Scheduler} trouble=${trouble} />`;
}

start(App);
