// Who waits: the job scheduler's jobs, and the frameworks that have told the allocator what they need.
import { usePoll } from '../api.js';
import { amounts, number, resources } from '../format.js';
import { html } from '../html.js';
import { QueueHead, QueuedJobs, startOf } from '../jobs/queue.js';
import { Ago, Card, Waiting, frameworkLink } from '../parts.js';
import { link } from '../route.js';
import { Table } from '../table.js';

// listed is how many frameworks the page shows. `mezzo queue` lists all.
const listed = 200;

// amountsOf describes amounts by name, including those of custom resources.
function amountsOf(byName = {}) {
  const usual = resources.map(r => byName[r.name]);
  const custom = Object.entries(byName).filter(([name]) => !resources.some(r => r.name === name)).map(([name, n]) => `${number(n)} ${name}`);
  return [(usual.some(Boolean) || !custom.length) && amounts(usual), ...custom].filter(Boolean).join(' · ');
}

const columns = [
  { title: 'Role', from: 'medium', cell: w => w.role },
  { title: 'Framework', cell: w => frameworkLink({ id: w.framework_id, name: w.name }) },
  { title: 'Needs', from: 'medium', cell: w => amountsOf(w.wants) },
  { title: 'Kept free', from: 'wide', cell: w => amountsOf(w.kept) },
  { title: 'Since', from: 'wide', cell: w => html`<${Ago} at=${w.since} />` },
  { title: 'Start', from: 'medium', cell: w => startOf(w.until) },
  { title: 'Waits for', kind: 'prose', cell: w => w.text },
];

function WaitingFrameworks() {
  const { data, error } = usePoll('/shares');
  const rows = (data?.roles ?? [])
    .flatMap(({ role, waiters = [] }) => waiters.map(w => ({ ...w, role, name: data.frameworks?.[w.framework_id], key: `${role} ${w.framework_id}` })))
    .sort((a, b) => new Date(a.since) - new Date(b.since));
  return html`<${Card} title="Frameworks">
    ${data ? html`<${Table} label="Waiting frameworks" columns=${columns} rows=${rows.slice(0, listed)} empty="No framework has asked for room." />`
      : html`<${Waiting} error=${error} />`}
    ${rows.length > listed && html`<p class="hint">${number(rows.length - listed)} more wait. To list all, run <code>mezzo queue</code>.</p>`}
  <//>`;
}

export function Queue({ session }) {
  const scheduler = session && !session.jobs && sessionStorage.scheduler?.replace(/#.*/, link(['queue']));
  return html`<${QueueHead} />${session?.jobs && html`<${QueuedJobs} />`}<${WaitingFrameworks} />
    ${scheduler && html`<p class="hint">The job scheduler shows <a href=${scheduler}>the jobs that wait</a>.</p>`}`;
}
