import { count, number, sum, words } from '../format.js';
import { html } from '../html.js';
import { useLive } from '../live.js';
import { Ago, Capacity, Card, Facts, Head, Notice, Waiting, tone, useNow } from '../parts.js';
import { link } from '../route.js';
import { Table } from '../table.js';
import { useFileDifferences } from './clusterfile.js';
import { FirstQuotas } from './quota.js';
import { Shares } from './roles.js';
import { noTasks, taskColumns } from './tasks.js';

const recently = 15 * 60_000;
const are = (n, noun, state) => `${count(n, noun)} ${n === 1 ? 'is' : 'are'} ${state}.`;

// problems lists what is wrong, the worst first: a tone, a headline, what it means, and where to look.
function problems(data, session, quotas, now) {
  const some = (tone, noun, state, meaning) => {
    const n = data[`${noun}s`][state];
    return n && [tone, are(n, noun, state), meaning, link([`${noun}s`], { state })];
  };
  const { failure } = data;
  return [
    ...(session.problems ?? []).map(text => ['bad', 'The master has a problem:', text, link(['plugins'])]),
    !sum(Object.values(data.agents)) && ['warn', 'No agents are registered.', 'Tasks have nowhere to run.', link(['agents'])],
    some('bad', 'agent', 'unreachable', 'Tasks there may or may not be running.'),
    some('bad', 'agent', 'refusing', 'No new tasks can start there. Each agent\'s page says why.'),
    some('warn', 'agent', 'disconnected', 'Nothing there is offered for now.'),
    some('warn', 'agent', 'recovering', 'The master is waiting to hear what runs there.'),
    some('warn', 'agent', 'draining', 'Tasks there are being killed.'),
    some('warn', 'framework', 'disconnected', 'Tasks keep running until the failover timeout.'),
    quotas?.blocked && ['warn', `${count(quotas.blocked, 'guarantee')} can't be met.`, quotas.quotas[0].shortfall, link(['roles'])],
    some('warn', 'task', 'unhealthy', 'The latest health check failed.'),
    failure?.at > now - recently && ['warn', html`Task ${failure.name} failed <${Ago} at=${failure.at} />.`, failure.message, link(['tasks'], { state: 'failed' })],
  ].filter(Boolean);
}

function Problems({ data, session, quotas }) {
  const differences = useFileDifferences(), isNote = ([tone]) => tone === 'note';
  const all = [...differences.filter(d => !isNote(d)), ...problems(data, session, quotas, useNow(30_000))];
  return html`<div class="problems">
    ${!all.length && html`<${Notice} tone="good"><b>Nothing needs your attention.</b><//>`}
    ${[...all, ...differences.filter(isNote)].map(([tone, headline, meaning, href]) => html`
      <${Notice} tone=${tone === 'note' ? 'busy' : tone}>${href ? html`<a href=${href}>${headline}</a>` : html`<b>${headline}</b>`} ${meaning}<//>`)}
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
  if (!data || !session) return html`<${Head} title="Overview" /><${Waiting} error=${error} />`;
  const { tasks, agents, frameworks } = data;
  const running = (tasks.running ?? 0) + (tasks.unhealthy ?? 0);
  return html`
    <${Head} title="Overview" about="${count(running, 'task')} running in a cluster of ${count(agents.active ?? 0, 'active agent')}.">
      <a class="button" href=${link(['topology'])}>See what runs where</a>
    <//>
    <${Problems} data=${data} session=${session} quotas=${quotas} />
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
