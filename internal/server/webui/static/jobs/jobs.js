// Lists of jobs.
import { count, number } from '../format.js';
import { html, useEffect } from '../html.js';
import { Ago, Card, Choice, Head, Notice, Search, State, Waiting } from '../parts.js';
import { link, route } from '../route.js';
import { Pager, Table, pageSize } from '../table.js';
import { useData } from './data.js';
import { Meter, brief, groupOf, isDeploying, jobLink, noteOf, progressOf, releasesOf, stateOf } from './status.js';

// Paged is a table that shows one page of its rows. arrange can add headings to those.
export function Paged({ noun, rows, arrange = shown => shown, ...table }) {
  const page = Math.max(0, Math.min(Math.floor(route().params.page) || 0, Math.ceil(rows.length / pageSize) - 1));
  return html`<${Table} label="${noun}s" rows=${arrange(rows.slice(page * pageSize, (page + 1) * pageSize), rows)} ...${table} />
    <${Pager} total=${rows.length} page=${page} noun=${noun} />`;
}

// matches reports whether some texts have all words of the page's search.
export function matches(...texts) {
  const all = texts.join(' ').toLowerCase();
  return (route().params.q ?? '').toLowerCase().split(' ').every(word => all.includes(word));
}

export const note = text => html`<span title=${brief(text, 1000)}>${brief(text)}</span>`;

export const ownerColumn = { title: 'Owner', from: 'medium', cell: j => brief(j.owner ?? '–', 40) };

// OwnerChoice lets people limit a list to their own jobs. Without authentication, jobs have no owners.
export const OwnerChoice = ({ jobs }) => (route().params.owner || jobs?.some(j => j.owner))
  && html`<${Choice} label="Owner" param="owner" options=${{ '': 'Everyone', me: 'Mine' }} />`;

export const isChosen = j => route().params.owner !== 'me' || j.mine;

const byGroup = (a, b) => groupOf(a) === groupOf(b) ? 0 : groupOf(a) < groupOf(b) ? -1 : 1;

function Heading({ group, jobs }) {
  const failed = jobs.filter(filters.failed).length;
  const releases = jobs.map(releasesOf).find(Boolean);
  return html`<a href=${link(['jobs'], { q: group })}>${group}</a> <small>Group of ${count(jobs.length, 'job')}${failed > 0 && `, ${number(failed)} failing`}</small>
    ${' '}${releases && html`<a class="link" href=${releases} aria-label="Releases of ${group}">Releases</a>`}`;
}

// withHeadings puts a heading above the jobs of each group on a page.
const withHeadings = (shown, all) => shown.map((j, n) => {
  const group = groupOf(j);
  const begins = group && (n === 0 || groupOf(shown[n - 1]) !== group);
  return begins ? { ...j, heading: html`<${Heading} group=${group} jobs=${all.filter(other => groupOf(other) === group)} />` } : j;
});

function List({ select, arrange, columns, states, empty, children }) {
  const { data, error } = useData('/v1/jobs');
  const { q, state, owner } = route().params;
  const rows = data && select(data).filter(j => isChosen(j) && matches(j.name, j.type, stateOf(j), j.owner))
    .map(j => ({ ...j, key: j.name, note: columns.includes(message) && brief(noteOf(j), 200) }));
  return html`${data && children?.(data)}<${Card}>
    <div class="tools"><${Search} label="Search jobs" />${states && html`<${Choice} label="State" param="state" options=${states} />`}
      <${OwnerChoice} jobs=${data} /></div>
    ${data ? html`<${Paged} noun="job" columns=${columns} rows=${rows} arrange=${arrange} empty=${q || state || owner ? 'No jobs match.' : empty} />` : html`<${Waiting} error=${error} />`}
  <//>`;
}

const name = { title: 'Job', cell: jobLink };
const state = { title: 'State', cell: j => html`<${State} of=${stateOf(j)} />` };
const stillServing = j => j.old_serving > 0 && html`<small class="old warn">${number(j.old_serving)} old<span class="medium"> still</span> serving</small>`;
const progress = { title: 'Instances', cell: j => html`<${Meter} ...${progressOf(j)} />${stillServing(j)}` };
const version = { title: 'Version', kind: 'number', from: 'medium', cell: j => j.version };
const message = { title: 'Message', kind: 'message', from: 'wide', cell: j => note(noteOf(j)) };

const filters = {
  active: j => !['stopped', 'succeeded', 'failed', 'idle', 'scheduled', 'parameterized'].includes(stateOf(j)),
  waiting: j => j.waiting || ['pending', 'on trial'].includes(stateOf(j)),
  failed: j => ['failed', 'degraded'].includes(stateOf(j)),
  ended: j => ['stopped', 'succeeded'].includes(stateOf(j)),
};

// OwnerOf goes to the job of a task. The task's ID begins with the job's name.
function OwnerOf({ task, jobs }) {
  const owner = jobs.findLast(j => task.startsWith(`${j.name.replaceAll('/', '_')}.`));
  useEffect(() => { if (owner) location.replace(link(['jobs', owner.name])); }, [owner]);
  return !owner && html`<${Notice} tone="warn">The task's job no longer exists.<//>`;
}

export const Jobs = ({ params }) => html`<${Head} title="Jobs" about="The team's services and batch jobs." />
  <${List} select=${all => all.filter(Object.hasOwn(filters, params.state) ? filters[params.state] : () => true).sort(byGroup)} arrange=${withHeadings}
    states=${{ '': 'All', active: 'Active', waiting: 'Waiting', failed: 'Failed', ended: 'Ended' }}
    columns=${[name, state, { title: 'Type', from: 'medium', cell: j => j.type }, progress, version, ownerColumn, message]}
    empty=${html`No jobs yet. To start one: <code>mezzo job run FILE</code>`}
    children=${jobs => params.task && html`<${OwnerOf} task=${params.task} jobs=${jobs} />`} />`;

export const Deployments = () => html`<${Head} title="Deployments" about="New versions that are under way, wait to be promoted, or have failed." />
  <${List} select=${all => all.filter(j => isDeploying(j) || j.deployment?.phase === 'failed')} empty="All services are deployed." columns=${[
    name, state, progress, { title: 'Old', kind: 'number', from: 'medium', cell: j => number(j.old) }, version,
    { title: 'Last progress', from: 'medium', cell: j => html`<${Ago} at=${j.deployment.progress} />` }, message,
  ]} />`;

export const traitsOf = ({ gang, preemptible }) => [gang && 'gang', preemptible && 'preemptible'].filter(Boolean);
