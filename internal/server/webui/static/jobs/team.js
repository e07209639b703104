// The pages of a team's jobs. The job scheduler shows them, and so does a master that knows the cluster's schedulers.
import { html } from '../html.js';
import { Card, Empty, Head, Waiting } from '../parts.js';
import { query } from '../route.js';
import { Table } from '../table.js';
import { team, useData } from './data.js';
import { Job } from './job.js';
import { Deployments, Jobs } from './jobs.js';
import { Releases } from './releases.js';
import { Volumes } from './volumes.js';

// As on the command line, a name that ends with a slash is a group's.
const JobOrGroup = page => html`<${page.path[0].endsWith('/') ? Releases : Job} ...${page} />`;

export const jobPages = { jobs: { all: Jobs, one: JobOrGroup, ids: 1 }, deployments: { all: Deployments }, volumes: { all: Volumes } };

export const atTeam = (name, hash) => `/${query({ team: name })}${hash}`;

function Teams({ session }) {
  const about = team() ? `You aren't a member of a team "${team().slice(0, 64)}".` : 'Each team has its own jobs and secrets.';
  return html`<${Head} title="Choose a team" about=${about} /><${Card}>${session.teams.length
    ? html`<${Table} label="Teams" rows=${session.teams} columns=${[{ title: 'Team', cell: t => html`<a href=${atTeam(t.name, location.hash)}>${t.name}</a>` }]} />`
    : html`<${Empty}>You are in no team. An operator can add you to a team's <code>members</code>.<//>`}<//>`;
}

const Switch = ({ teams, page }) => html`<select class="field" aria-label="Team" onChange=${e => location.assign(atTeam(e.target.value, `#/${page}`))}>
  ${teams.map(t => html`<option selected=${t.name === team()}>${t.name}</option>`)}
</select>`;

const Unknown = ({ session }) => html`<${Head} title="Jobs" /><${Waiting} error=${session.error} />`;

// useTeam finds the viewer's team while it's wanted. It returns the session for the pages, what to show instead of them until there is a
// team, and the control that switches to another.
export function useTeam(page, wanted = true) {
  const { data, error } = useData(wanted && '/v1/teams');
  if (!data) return { session: { error }, instead: Unknown };
  // Like the API, the page doesn't guess among several teams.
  const usual = data.teams.filter(t => t.name !== 'mezzo-monitoring');
  const obvious = usual.find(t => t.own || usual.length === 1);
  if (!team() && obvious) history.replaceState(null, '', atTeam(obvious.name, location.hash));
  const chosen = data.teams.find(t => t.name === team());
  return {
    session: { ...data, framework: chosen?.framework }, chosen, instead: !chosen && Teams,
    switcher: chosen && data.teams.length > 1 && html`<${Switch} teams=${data.teams} page=${Object.hasOwn(jobPages, page) ? page : 'jobs'} />`,
  };
}

export const outOfDate = trouble => trouble
  && html`<b>This page may be out of date.</b> ${trouble.status ? trouble.message : "The scheduler doesn't answer"}. Trying again…`;
