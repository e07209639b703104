import { at, usePoll } from '../api.js';
import { capital, count, duration, number, words } from '../format.js';
import { html } from '../html.js';
import { List } from '../list.js';
import { useLive } from '../live.js';
import { Ago, Card, Empty, Head, State, Tabs, Waiting, agentLink, code } from '../parts.js';
import { link } from '../route.js';

const headlines = {
  framework_inactive: "It isn't connected", suppressed: 'It asked for no offers', filtered: 'It declined these agents',
  share: 'It is waiting for its turn', capability: 'A capability is missing', region: 'These agents are in another region',
  constraint: 'Its constraints rule out these agents', too_small: 'Too little is free', reserved: 'What is free is reserved',
  nothing_free: 'These agents are full', agent_inactive: "These agents aren't active",
  launch_refused: 'The master has refused tasks', user_unchanged: 'It keeps its first user',
};

function Reason({ code: rule, text, role, agents, examples = [], until }) {
  const more = agents - examples.length;
  const headline = rule === 'filtered' && text.includes('quota') ? 'It declined what its quota leaves' : headlines[rule];
  return html`<li>
    <div><b>${headline ?? capital(words(rule))}</b><small>${code(rule)}${role && ` in role ${role}`}</small></div>
    <p>${text} ${until && `This changes in ${duration(new Date(until) - Date.now())}.`}</p>
    ${agents > 0 && html`<span class="chips">
      ${examples.map(a => agentLink({ id: a.id, name: a.hostname }))}
      ${more > 0 && html`<span>${examples.length ? `and ${number(more)} more` : count(more, 'agent')}</span>`}
    </span>`}
  </li>`;
}

export function Explanation({ framework }) {
  const { data, error } = usePoll(at('', '/explain', { framework }), 5000);
  return html`<${Card} title="What the allocator says">
    ${!data ? html`<${Waiting} error=${error} />`
      : data.reasons.length ? html`<ul class="reasons">${data.reasons.slice(0, 100).map(r => html`<${Reason} ...${r} />`)}</ul>`
      : html`<${Empty}>Nothing keeps this framework from getting offers.<//>`}
  <//>`;
}

export function Denials() {
  const { data, error } = useLive('denials');
  if (!data) return html`<${Waiting} error=${error} />`;
  return html`<${Card} title=${data.everybody ? 'Recent denials' : 'Your recent denials'}>
    ${data.rows.length === 0 ? html`<${Empty}>No changes have been denied recently.<//>` : html`<ul class="reasons">${data.rows.map(d => html`<li>
      <div><b>${d.action} by ${d.principal}</b><small><${Ago} at=${d.at} />${d.revision && html`, by revision ${code(d.revision.slice(0, 12))}`}</small></div>
      <p>${capital(d.object)}</p><blockquote>${d.reason}</blockquote>
    </li>`)}</ul>`}
    <p class="hint">To see how each rule decides about a request, run <code>mezzo policy explain</code>.</p>
  <//>`;
}

const columns = [
  { title: 'Choose a framework', cell: f => html`<a href=${link(['frameworks', f.id, 'why'])}>${f.name || f.id}</a>` },
  { title: 'State', cell: f => html`<${State} of=${f.state} />` },
  { title: 'Roles', from: 'medium', cell: f => f.roles.join(', ') },
];

export const Why = ({ path: [tab = ''] }) => html`
  <${Head} title="Why?" about="Ask the allocator and the policies for their reasons." />
  <${Tabs} base=${['why']} current=${tab} tabs=${{ '': 'Why no offers?', denied: 'Why was I denied?' }} />
  ${tab ? html`<${Denials} />` : html`<${List} noun="framework" only=${{ state: 'current' }} columns=${columns} empty="No frameworks are subscribed." />`}`;
