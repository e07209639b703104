import { Action } from '../action.js';
import { at, post, usePoll } from '../api.js';
import { bytes, capital, count, duration, number } from '../format.js';
import { html } from '../html.js';
import { useLive, useMay } from '../live.js';
import { Ago, Card, Empty, Facts, Head, Notice, State, Tabs, Waiting, code } from '../parts.js';
import { Table } from '../table.js';
import { Metrics } from './diagnosis.js';
import { DaemonLog } from './files.js';
import { Denials } from './why.js';

const calls = [
  { title: 'Method', cell: c => c.method },
  { title: 'Calls', kind: 'number', cell: c => number(c.count) },
  { title: 'Errors', kind: 'number', cell: c => number(c.errors) },
  { title: 'Median', kind: 'number', from: 'medium', cell: c => duration(c.p50 / 1e6) },
  { title: '99% within', kind: 'number', cell: c => duration(c.p99 / 1e6) },
];

const Plugin = ({ p, agent, may }) => html`<${Card} title=${html`${p.kind} ${p.name} <${State} of=${p.state} />`} more=${html`
  <${Action} label="Reload" question="Reload ${p.kind} ${p.name}?" may=${may} run=${() => post(at(agent, '/plugins/reload', { kind: p.kind, name: p.name }))}>
    A new process starts with the current configuration. If that fails, the old one stays. Tasks keep running.
  <//>`}>
  ${[p.error, p.problem].filter(Boolean).map(text => html`<${Notice}>${text}<//>`)}
  <${Facts} of=${{
    Version: p.version, Process: p.pid && html`${p.pid}, started <${Ago} at=${p.started} />`, Memory: p.memory && bytes(p.memory),
    Restarts: number(p.restarts), 'Last error': p.last_error, 'Invalid answers': p.bugs, Warnings: p.warnings?.join('\n'),
    Binary: code(p.binary), 'SHA-256': code(p.sha256),
  }} />
  <${Table} label="Calls" columns=${calls} rows=${p.rpcs} empty="It hasn't been called yet." />
<//>`;

// PluginList shows the plugins of an agent, or of the master.
export function PluginList({ agent }) {
  const { data, error } = usePoll(at(agent, '/plugins'));
  const may = useMay('reload');
  if (!data) return html`<${Waiting} error=${error} />`;
  if (!data.length) return html`<${Card}><${Empty}>No plugins are configured.<//><//>`;
  return html`<div class="columns">${data.map(p => html`<${Plugin} key=${p.kind + p.name} p=${p} agent=${agent} may=${may} />`)}</div>`;
}

const changes = { denied: 'Would be denied', allowed: 'Would be allowed', uncertain: 'Might change' };

const Difference = d => html`<li>
  <div><b>${d.action} by ${d.principal}</b><small>${count(d.count, 'time')}, last <${Ago} at=${d.at} /></small></div>
  <p>${capital(d.object)}</p><blockquote>${d.reason}</blockquote>
</li>`;

// Shadow shows nothing without shadow policies, or to viewers who may not read the master's log.
function Shadow() {
  const { data, error } = useLive('shadow');
  if (!data?.configured) return error && html`<${Waiting} error=${error} />`;
  const rowsOf = change => data.rows.filter(d => d.change === change);
  return html`<${Card} title="Shadow policies">
    ${data.problem && html`<${Notice}>The shadow policies have a problem: ${data.problem}<//>`}
    ${data.revision && html`<${Facts} of=${{
      Revision: code(data.revision), Compared: html`${count(data.compared, 'decision')}, starting <${Ago} at=${data.since} />`,
      Skipped: data.skipped && `${count(data.skipped, 'decision')}, while the shadow policies were behind or not running`,
      Differences: data.rows.length === 0 && 'None so far',
    }} />`}
  <//>${Object.entries(changes).map(([change, title]) => rowsOf(change).length > 0 && html`
    <${Card} title=${title}><ul class="reasons">${rowsOf(change).map(Difference)}</ul><//>`)}`;
}

const Policies = ({ policy }) => !policy ? html`<${Notice} tone="warn">No authorizer is configured, so everything is allowed.<//>` : html`
  <${Card} title="Policies in force">
    ${policy.rejected && html`<${Notice}>Newer policies were rejected. <a href="#/plugins">The authorizer says why.</a><//>`}
    <${Facts} of=${{ Revision: code(policy.revision) || "Unknown: the authorizer doesn't answer.", Loaded: html`<${Ago} at=${policy.loaded} />` }} />
  <//><${Shadow} /><${Denials} />`;

export const Plugins = ({ path: [tab = ''], params, session }) => html`
  <${Head} title="Plugins and policies" about="The programs that make the master's decisions. Each agent's plugins are on its page." />
  <${Tabs} base=${['plugins']} current=${tab} tabs=${{ '': 'Plugins', policies: 'Policies', metrics: 'Metrics', log: "Master's log" }} />
  ${tab === '' && html`<${PluginList} />`}
  ${tab === 'policies' && session && html`<${Policies} policy=${session.policy} />`}
  ${tab === 'metrics' && html`<${Metrics} params=${params} />`}
  ${tab === 'log' && html`<${DaemonLog} />`}`;
