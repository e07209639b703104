// The job scheduler's pages.
import { atMaster, refresh, team, useData, useTrouble } from './data.js';
import { Frame, start, useRoute } from './frame.js';
import { html } from './html.js';
import { Job } from './job.js';
import { Deployments, Jobs, Queue } from './jobs.js';
import { Card, Empty, Head, Waiting } from './parts.js';
import { query } from './route.js';
import { SignIn } from './signin.js';
import { Table } from './table.js';

const pages = [
  { name: 'jobs', title: 'Jobs', key: 'j', all: Jobs, one: Job, ids: 1 },
  { name: 'deployments', title: 'Deployments', key: 'd', all: Deployments },
  { name: 'queue', title: 'Queue', key: 'q', all: Queue },
];

const atTeam = (name, hash) => `/${query({ team: name })}${hash}`;

function Teams({ session }) {
  const about = team() ? `You aren't a member of a team "${team().slice(0, 64)}".` : 'Each team has its own jobs and secrets.';
  return html`<${Head} title="Choose a team" about=${about} /><${Card}>${session.teams.length
    ? html`<${Table} label="Teams" rows=${session.teams} columns=${[{ title: 'Team', cell: t => html`<a href=${atTeam(t.name, location.hash)}>${t.name}</a>` }]} />`
    : html`<${Empty}>You are in no team. An operator can add you to <code>members</code> in the scheduler's configuration.<//>`}<//>`;
}

const Switch = ({ teams, page }) => html`<select class="field" aria-label="Team" onChange=${e => location.assign(atTeam(e.target.value, `#/${page}`))}>
  ${teams.map(t => html`<option selected=${t.name === team()}>${t.name}</option>`)}
</select>`;

const Unknown = ({ params }) => html`<${Head} title="Jobs" /><${Waiting} error=${params.error} />`;

function find() {
  location.hash = '#/jobs';
  setTimeout(() => document.querySelector('main [type=search]')?.focus(), 100);
}

function Scheduler({ trouble }) {
  const { data, error } = useData('/v1/teams');
  const { path, params } = useRoute();
  // Like the API, the page doesn't guess among several teams.
  const obvious = data?.teams.find(t => t.own || data.teams.length === 1);
  if (!team() && obvious) history.replaceState(null, '', atTeam(obvious.name, location.hash));
  const chosen = data?.teams.find(t => t.name === team());
  const cluster = data && atMaster(data, chosen?.framework ? ['frameworks', chosen.framework] : []);
  return html`<${Frame} path=${path} params=${data ? params : { error }} session=${data && { ...data, framework: chosen?.framework }}
    pages=${cluster ? [...pages, { name: 'cluster', title: 'Cluster', url: cluster }] : pages} instead=${data ? !chosen && Teams : Unknown}
    name=${chosen ? `Team ${chosen.name}` : 'Jobs'} live=${data && !trouble} find=${find} signedOut=${refresh}
    lost=${trouble && html`<b>This page may be out of date.</b> ${trouble.status ? trouble.message : "The scheduler doesn't answer"}. Trying again…`}>
    ${chosen && data.teams.length > 1 && html`<${Switch} teams=${data.teams} page=${pages.find(p => p.name === path[0])?.name ?? 'jobs'} />`}
  <//>`;
}

// A certificate ends at the scheduler, which can't show it to the master.
const replaced = { certificate: html`<small>The job scheduler doesn't take client certificates.</small>` };

function App() {
  const trouble = useTrouble();
  return trouble?.status === 401 ? html`<${SignIn} replaced=${replaced} />` : html`<${Scheduler} trouble=${trouble} />`;
}

start(App);
