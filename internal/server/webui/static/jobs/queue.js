// The jobs that wait, in all teams that the viewer may see.
import { duration, number } from '../format.js';
import { html } from '../html.js';
import { Ago, Card, Head, Search, Waiting, chips } from '../parts.js';
import { link, route } from '../route.js';
import { atMaster, useData } from './data.js';
import { OwnerChoice, Paged, isChosen, matches, note, ownerColumn, traitsOf } from './jobs.js';
import { resourcesOf } from './status.js';
import { atTeam } from './team.js';

// roughly is like duration, but adds a second unit: "1 h" would be too hopeful for 1 h 59 min.
function roughly(ms) {
  const [unit, next] = ms >= 864e5 ? [864e5, 36e5] : [36e5, 6e4];
  return ms >= unit && ms % unit >= next ? `${duration(ms)} ${duration(ms % unit)}` : duration(ms);
}

// startOf says when something is expected to start.
export function startOf(at) {
  if (!at) return '–';
  const left = new Date(at) - Date.now();
  return html`<time datetime=${at} title=${new Date(at).toLocaleString()}>${left < 1000 ? 'soon' : `in ${roughly(left)}`}</time>`;
}

const columns = [
  { title: 'Team', cell: j => j.team },
  { title: 'Job', cell: j => html`<small class="position">${j.position}</small> <a href=${atTeam(j.team, link(['jobs', j.name]))} title=${j.name}>${j.name}</a>` },
  { title: 'Priority', kind: 'number', from: 'wide', cell: j => j.demand.priority ?? 0 },
  { title: 'Needs', from: 'medium', cell: j => html`${number(j.missing)} × ${resourcesOf(j.demand)} ${chips(traitsOf(j.demand))}` },
  { title: 'Since', from: 'wide', cell: j => html`<${Ago} at=${j.demand.since} />` },
  { title: 'Start', from: 'medium', cell: j => startOf(j.estimated_start) },
  ownerColumn,
  { title: 'Waits for', kind: 'prose', cell: j => note(j.waiting ?? '') },
];

export const QueueHead = () => html`<${Head} title="Queue" about="Who waits for resources, in all teams that you may see." />`;

export function QueuedJobs() {
  const { data, error } = useData('/v1/queue');
  const rows = data?.filter(j => isChosen(j) && matches(j.team, j.name, j.owner)).map(j => ({ ...j, key: `${j.team} ${j.name}` }));
  return html`<${Card} title="Jobs">
    <div class="tools"><${Search} label="Search teams and jobs" /><${OwnerChoice} jobs=${data} /></div>
    ${data ? html`<${Paged} noun="job" columns=${columns} rows=${rows} empty=${data.length > 0 ? 'No jobs match.' : 'No job waits for room.'} />`
      : html`<${Waiting} error=${error} />`}
    ${data?.length > 0 && html`<p class="hint">A start is estimated from the timeouts of the team's other jobs.</p>`}
  <//>`;
}

// Queue is the page at a job scheduler, which knows nothing of other frameworks.
export function Queue({ session }) {
  const others = atMaster(session, ['queue']);
  return html`<${QueueHead} /><${QueuedJobs} />${others && html`<p class="hint">The master shows <a href=${others}>the frameworks that wait</a>.</p>`}`;
}
