import { Action } from '../action.js';
import { at, call, usePoll } from '../api.js';
import { amounts, count, number, ratio, resources } from '../format.js';
import { html } from '../html.js';
import { List } from '../list.js';
import { useLive, useMay } from '../live.js';
import { Ago, Bar, Capacity, Card, Facts, Head, Missing, Notice, State, Tabs, Waiting, agentLink, chips, code, frameworkLink, taskLink } from '../parts.js';
import { link } from '../route.js';
import { Pager, Table, pageSize } from '../table.js';
import { Metrics } from './diagnosis.js';
import { DaemonLog, Files } from './files.js';
import { DrainProgress, Service } from './maintenance.js';
import { PluginList } from './plugins.js';
import { Storage } from './storage.js';
import { TaskList } from './tasks.js';

const meter = ({ index: i, text }) => ({ total, used, offered }) => !total[i] ? '–' : html`<span class="meter">
  <${Bar} used=${ratio(used[i], total[i])} offered=${ratio(offered[i], total[i])} />${text(used[i])} / ${text(total[i])}</span>`;

// A master learns an agent's tasks from the agent, so a new master doesn't know those of a missing one.
const isMissing = a => ['unreachable', 'recovering'].includes(a.state) && !a.registered;

const columns = [
  { title: 'Agent', sort: 'name', cell: agentLink },
  { title: 'State', cell: a => html`<span title=${a.refusal}><${State} of=${a.state} /></span>` },
  { title: 'Tasks', kind: 'number', cell: a => isMissing(a) ? '?' : number(a.tasks) },
  ...resources.map(r => ({ title: r.title, sort: r.name, from: r.index < 2 ? 'medium' : 'wide', cell: meter(r) })),
  { title: 'OS', from: 'wide', cell: a => a.os || '–' },
  { title: 'Registered', kind: 'number', from: 'wide', cell: a => html`<${Ago} at=${a.registered} />` },
];

export const Agents = () => html`<${Head} title="Agents" about="The machines that run tasks." />
  <${List} noun="agent" columns=${columns} empty="No agents are registered."
    states=${{ '': 'All', active: 'Active', draining: 'Draining', drained: 'Drained', deactivated: 'Deactivated',
      refusing: 'Refusing', disconnected: 'Disconnected', recovering: 'Recovering', unreachable: 'Unreachable' }} />`;

const has = x => amounts(resources.map(r => x.resources[r.name]));

const ExecutorTasks = ({ x }) => html`<${Card} title="Tasks of ${x.id}"><${Table} label="Tasks" empty="This executor has no tasks."
  rows=${[...x.queued_tasks, ...x.tasks, ...x.completed_tasks]} columns=${[
    { title: 'Task', cell: t => taskLink({ ...t, framework: x.framework }) },
    { title: 'State', cell: t => html`<${State} of=${t.state} />` },
    { title: 'Resources', from: 'medium', cell: has },
    { title: 'Limits', from: 'medium', cell: t => Object.entries(t.limits ?? {}).map(limit => limit.join('=')).join(', ') || '–' },
  ]} /><//>`;

function Executors({ agent, params }) {
  const { data, error } = usePoll(at(agent, '/state'), 5000);
  if (!data) return html`<${Waiting} error=${error} />`;
  const frameworks = [...data.frameworks, ...data.completed_frameworks].filter(f => f.id === (params.framework ?? f.id));
  const listed = (list, state) => frameworks.flatMap(framework => framework[list].map(x => ({ ...x, key: x.container, framework, state })));
  const all = [...listed('executors', 'active'), ...listed('completed_executors', 'completed')].filter(x => x.id === (params.executor ?? x.id));
  const page = Number(params.page) || 0;
  return html`<${Card}><${Table} label="Executors" rows=${all.slice(page * pageSize, (page + 1) * pageSize)} empty="No executors to show." columns=${[
    { title: 'Executor', cell: x => html`<a title=${x.name} href=${link(['agents', agent, 'executors'], { framework: x.framework.id, executor: x.id })}>${x.id}</a>` },
    { title: 'State', cell: x => html`<${State} of=${x.state} />` },
    { title: 'Framework', from: 'medium', cell: x => frameworkLink(x.framework) },
    { title: 'Role', from: 'wide', cell: x => x.role },
    { title: 'Tasks', kind: 'number', from: 'medium', cell: x => x.tasks.length },
    { title: 'Queued', kind: 'number', from: 'wide', cell: x => x.queued_tasks.length },
    { title: 'Resources', from: 'medium', cell: has },
    { title: 'Files', cell: x => html`<a href=${link(['agents', agent, 'browse'], { path: x.directory })}>Sandbox</a>` },
  ]} /><${Pager} total=${all.length} page=${page} noun="executor" /><//>
  ${params.executor && all[0] && html`<${ExecutorTasks} x=${all[0]} />`}`;
}

const Details = ({ a }) => html`<div class="columns">
  <${Card} title="Details"><${Facts} of=${{
    ID: code(a.id), Address: a.address, Version: a.version, Attributes: chips(a.attributes),
    Registered: html`<${Ago} at=${a.registered} />`, 'Registered again': a.reregistered && html`<${Ago} at=${a.reregistered} />`,
  }} /><//>
  <${Card} title="Roles"><${Table} label="Roles" rows=${a.roles} empty="Nothing here is allocated or reserved." columns=${[
    { title: 'Role', cell: r => r.id }, { title: 'Allocated', cell: r => amounts(r.used) }, { title: 'Reserved', cell: r => amounts(r.reserved) },
  ]} /><//>
</div>`;

const MarkGone = ({ a }) => html`<${Action} label="Mark as gone" question="Give up ${a.name || a.id} for good?"
  may=${useMay('gone', { agent: a.id })} run=${() => call('/api/v1', 'MARK_AGENT_GONE', { agent_id: { value: a.id } })}>
  Its frameworks are told that its tasks are gone, and it can never register with the same ID again.
<//>`;

export function Agent({ path: [id, tab = ''], params }) {
  const { data, error } = useLive('agent', { agent: id });
  if (!data) return html`<${Waiting} error=${error} />`;
  const a = data.agent;
  if (!a) return html`<${Missing} what="agent" />`;
  const about = isMissing(a) ? "Until it returns, the master can't tell which tasks it runs." : `${count(a.tasks, 'active task')}.`;
  return html`
    <${Head} title=${a.name || id} parent="agents" state=${a.state} about=${about}><${Service} a=${a} /><${MarkGone} a=${a} /><//>
    ${a.refusal && html`<${Notice} tone="bad"><b>This agent refuses new tasks:</b> ${a.refusal}. Its running tasks continue.<//>`}
    ${a.draining && html`<${DrainProgress} agent=${id} />`}
    <${Tabs} base=${['agents', id]} current=${tab} tabs=${{ '': 'Tasks', details: 'Details', reservations: 'Reservations', executors: 'Executors', plugins: 'Plugins', metrics: 'Metrics', log: 'Log' }} />
    ${tab === '' && html`<${Capacity} ...${a} /><${TaskList} agent=${id} />`}
    ${tab === 'details' && html`<${Details} a=${a} />`}
    ${tab === 'reservations' && html`<${Storage} agent=${id} />`}
    ${tab === 'executors' && html`<${Executors} agent=${id} params=${params} />`}
    ${tab === 'plugins' && html`<${PluginList} agent=${id} />`}
    ${tab === 'metrics' && html`<${Metrics} agent=${id} params=${params} />`}
    ${tab === 'log' && html`<${DaemonLog} agent=${id} />`}
    ${tab === 'browse' && html`<${Files} agent=${id} root=${params.path ?? ''} />`}`;
}
