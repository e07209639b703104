import { usePoll } from '../api.js';
import { count, number, words } from '../format.js';
import { html } from '../html.js';
import { useLive } from '../live.js';
import { Ago, Capacity, Card, Facts, Head, Notice, Waiting, tone } from '../parts.js';
import { link } from '../route.js';
import { Table } from '../table.js';
import { FirstQuotas } from './quota.js';
import { Shares } from './roles.js';
import { noTasks, taskColumns } from './tasks.js';

const headlines = { Problems: ['bad', 'Problem:'], Warnings: ['warn', 'Warning:'], Unknown: ['warn', 'Unknown:'], Notes: ['busy', 'Note:'] };
// places has the page that says more about a line. The first match counts.
const places = [[/^team \S+ volume /, 'volumes'], [/^(services|team) /, 'jobs'], [/mezzo plugin/, 'plugins'], [/\bagents?\b/, 'agents']];

// findings returns the lines of `mezzo status`: a tone, a headline, a text, and where to look.
function findings({ data, error }) {
  if (error) return [['bad', 'Problem:', `the cluster's health is unknown: ${error.message}`]];
  if (!data) return [['busy', 'Checking the cluster\'s health…']];
  const lists = { ...data, Unknown: data.UnknownAgents && [`the plugins of ${count(data.UnknownAgents.length, 'agent')}, which didn't answer`] };
  return Object.entries(headlines).flatMap(([list, headline]) => (lists[list] ?? []).map(text => {
    const page = places.find(([pattern]) => pattern.test(text))?.[1];
    return [...headline, text, page && link([page])];
  }));
}

// setbacks returns what holds up the viewer's frameworks and tasks. None of it makes the cluster unhealthy.
function setbacks(data, quotas) {
  const some = (noun, state, meaning) => {
    const n = data[`${noun}s`][state];
    return n && ['warn', `${count(n, noun)} ${n === 1 ? 'is' : 'are'} ${state}.`, meaning, link([`${noun}s`], { state })];
  };
  return [
    some('framework', 'disconnected', 'Tasks keep running until the failover timeout.'),
    quotas?.blocked && ['warn', `${count(quotas.blocked, 'guarantee')} can't be met.`, quotas.quotas[0].shortfall, link(['roles'])],
    some('task', 'unhealthy', 'The latest health check failed.'),
  ].filter(Boolean);
}

function Problems({ status, data, quotas }) {
  const all = [...findings(status), ...setbacks(data, quotas)];
  const fine = status.data && all.every(([tone]) => tone === 'busy');
  return html`<div class="problems">
    ${fine && html`<${Notice} tone="good"><b>Nothing needs your attention.</b><//>`}
    ${all.map(([tone, headline, text, href]) => html`
      <${Notice} tone=${tone}>${href ? html`<a href=${href}>${headline}</a>` : html`<b>${headline}</b>`} ${text}<//>`)}
  </div>`;
}

// counts shows how many objects are in each state.
export const counts = states => Object.keys(states ?? {}).length === 0 ? 'None' : html`<span class="counts">
  ${Object.entries(states).sort((a, b) => b[1] - a[1]).map(([state, n]) => html`<span class="state ${tone(state)}">${number(n)} ${words(state)}</span>`)}
</span>`;

export function Overview({ session }) {
  const { data, error } = useLive('overview');
  const latest = useLive('tasks', { size: 8 });
  const quotas = useLive('quotas').data;
  const status = usePoll('/ui/problems');
  if (!data || !session) return html`<${Head} title="Overview" /><${Waiting} error=${error} />`;
  const { tasks, agents, frameworks } = data;
  const running = (tasks.running ?? 0) + (tasks.unhealthy ?? 0);
  return html`
    <${Head} title="Overview" about="${count(running, 'task')} running in a cluster of ${count(agents.active ?? 0, 'active agent')}.">
      <a class="button" href=${link(['topology'])}>See what runs where</a>
    <//>
    <${Problems} status=${status} data=${data} quotas=${quotas} />
    <${Capacity} ...${data.capacity} />
    <div class="columns">
      <${Card} title="Share of each role" more=${html`<a href=${link(['roles'])}>All roles</a>`}><${Shares} roles=${data.roles} /><//>
      <${Card} title="Cluster"><${Facts} of=${{
        Tasks: counts(tasks), Agents: counts(agents), Frameworks: counts(frameworks),
        Leader: html`${session.leader}, elected <${Ago} at=${session.elected} />`,
        Version: html`${session.version}, started <${Ago} at=${session.started} />`,
      }} /><//>
    </div>
    <${FirstQuotas} data=${quotas} />
    <${Card} title="Latest tasks" more=${html`<a href=${link(['tasks'])}>All tasks</a>`}>
      ${latest.data ? html`<${Table} label="Latest tasks" columns=${taskColumns.map(c => ({ ...c, sort: null }))} rows=${latest.data.rows} empty=${noTasks()} />`
        : html`<${Waiting} error=${latest.error} />`}
    <//>`;
}
