import { Action } from '../action.js';
import { post } from '../api.js';
import { amounts, count, duration, number, percent, resources } from '../format.js';
import { html } from '../html.js';
import { List } from '../list.js';
import { useLive, useMay } from '../live.js';
import { Ago, Bar, Card, Facts, Head, Missing, State, Tabs, Waiting, agentLink, chips, code, frameworkLink } from '../parts.js';
import { counts } from './overview.js';
import { TaskList, WebUI, webUI } from './tasks.js';
import { Explanation } from './why.js';

const columns = [
  { title: 'Framework', sort: 'name', cell: frameworkLink },
  { title: 'State', cell: f => html`<${State} of=${f.state} />` },
  { title: 'Roles', from: 'medium', cell: f => f.roles.join(', ') },
  { title: 'Principal', from: 'wide', cell: f => f.principal || '–' },
  { title: 'Active tasks', sort: 'tasks', kind: 'number', cell: f => number(f.active) },
  { title: 'Allocated', from: 'wide', cell: f => amounts(f.used) },
  { title: 'Share', sort: 'share', from: 'medium', cell: f => html`<span class="meter"><${Bar} used=${f.share} />${percent(f.share)}</span>` },
  { title: 'Subscribed', kind: 'number', from: 'wide', cell: f => html`<${Ago} at=${f.registered} />` },
];

export const Frameworks = () => html`<${Head} title="Frameworks" about="The programs that are offered resources and launch tasks on them." />
  <${List} noun="framework" columns=${columns} empty="No frameworks to show."
    states=${{ '': 'All', active: 'Active', disconnected: 'Disconnected', completed: 'Completed' }} />`;

const OfferList = only => html`<${List} noun="offer" only=${only} empty="No offers are waiting for an answer." columns=${[
  { title: 'Framework', cell: o => frameworkLink(o.framework) },
  { title: 'Agent', cell: o => agentLink(o.agent) },
  { title: 'Role', from: 'medium', cell: o => o.role },
  ...resources.map(r => ({ title: r.title, kind: 'number', from: r.index > 1 && 'medium', cell: o => r.text(o.has[r.index]) })),
  { title: 'Offered', kind: 'number', from: 'medium', cell: o => html`<${Ago} at=${o.made} />` },
  { title: 'ID', from: 'wide', cell: o => html`<code title=${o.id}>…${o.id.slice(-12)}</code>` },
]} />`;

export const Offers = () => html`
  <${Head} title="Offers" about="Resources that wait for a framework's answer. Meanwhile, nobody else can use them." /><${OfferList} />`;

const Teardown = ({ f }) => html`<${Action} label="Tear down" question="Tear down ${f.name || f.id}?"
  may=${useMay('teardown', { framework: f.id })} run=${() => post('/teardown', { frameworkId: f.id })}>
  This kills all of its tasks, and it can never subscribe with the same ID again.
<//>`;

const when = at => at && html`<${Ago} at=${at} />`;

const Details = ({ f }) => html`<${Card}><${Facts} of=${{
  ID: code(f.id), Tasks: counts(f.tasks), Allocated: amounts(f.used), Roles: chips(f.roles), 'Suppressed roles': chips(f.suppressed),
  Principal: f.principal, User: f.user, Host: f.host,
  'Web UI': webUI(f.url),
  'Failover timeout': duration(f.failover), Capabilities: chips(f.capabilities), Labels: chips(f.labels),
  Subscribed: when(f.registered), 'Subscribed again': when(f.reregistered), Left: f.state !== 'active' && when(f.unregistered),
}} /><//>`;

export function Framework({ path: [id, tab = ''] }) {
  const { data, error } = useLive('framework', { framework: id });
  if (!data) return html`<${Waiting} error=${error} />`;
  const f = data.framework;
  if (!f) return html`<${Missing} what="framework" />`;
  const exists = f.state !== 'completed';
  return html`
    <${Head} title=${f.name || id} parent="frameworks" state=${f.state} about="${count(f.active, 'active task')}, with ${percent(f.share)} of the cluster.">
      <${WebUI} url=${f.url} />${exists && html`<${Teardown} f=${f} />`}
    <//>
    <${Tabs} base=${['frameworks', id]} current=${tab} tabs=${{ '': 'Tasks', details: 'Details', ...exists && { offers: 'Offers', why: 'Why no offers?' } }} />
    ${tab === '' && html`<${TaskList} framework=${id} />`}
    ${tab === 'details' && html`<${Details} f=${f} />`}
    ${tab === 'offers' && html`<${OfferList} framework=${id} />`}
    ${tab === 'why' && html`<${Explanation} framework=${id} />`}`;
}
