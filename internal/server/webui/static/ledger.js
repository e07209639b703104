// The page of recorded usage: resource-hours and their cost, over time and in total. The master and the job scheduler answer in the same shape.
import { usePoll } from './api.js';
import { percent, ratio, resources, sum } from './format.js';
import { html } from './html.js';
import { atMaster, urlOf } from './jobs/data.js';
import { Bar, Card, Choice, Empty, Head, Icon, Notice, Waiting } from './parts.js';
import { query } from './route.js';
import { Pager, Table, pageSize } from './table.js';

const hour = 36e5;
const day = 24 * hour;
const pause = 15_000;
const hues = ['#8f9bff', '#4fd1b0', '#f6b74f', '#f08bbd', '#5ec2f2', '#b4d65e', '#c79bf5', '#f7966b'];
const gray = '#aab0bf';

const startOfMonth = (at, later = 0) => Date.UTC(new Date(at).getUTCFullYear(), new Date(at).getUTCMonth() + later);

// A grain is the time of one column. start returns the start of the column that a time is in, or of a later one.
const steady = length => (at, later = 0) => (Math.floor(at / length) + later) * length;
const grains = {
  hour: { step: '1h', start: steady(hour), format: { month: 'short', day: 'numeric', hour: '2-digit', minute: '2-digit', hourCycle: 'h23' } },
  day: { step: '24h', start: steady(day), format: { month: 'short', day: 'numeric' } },
  month: { step: '24h', start: startOfMonth, format: { year: 'numeric', month: 'short' } },
};

// No range has a finer grain than the ledgers keep for that long.
const ranges = {
  '24h': { title: '24 hours', grain: 'hour', columns: 24 },
  '7d': { title: '7 days', grain: 'day', columns: 7 },
  '30d': { title: '30 days', grain: 'day', columns: 30 },
  '12m': { title: '12 months', grain: 'month', columns: 12 },
};

const anonymous = name => name || '(anonymous)';

export const clusterGroups = {
  role: { title: 'Role', name: r => r.role },
  principal: { title: 'Principal', name: r => anonymous(r.principal) },
  framework: { title: 'Framework', name: r => r.framework },
};

export const jobGroups = {
  team: { title: 'Team', name: r => r.team },
  job: { title: 'Job', name: r => `${r.team}: ${r.job || '(other jobs)'}` },
  person: { title: 'Person', name: r => anonymous(r.person) },
};

const titles = options => Object.fromEntries(Object.entries(options).map(([key, o]) => [key, o.title]));
const pick = (options, key, otherwise = Object.keys(options)[0]) => Object.hasOwn(options, key) ? key : otherwise;
const decimals = digits => new Intl.NumberFormat('en-US', { minimumFractionDigits: digits, maximumFractionDigits: digits });
const [fine, rough] = [decimals(2), decimals(0)];
const exact = n => n > 0 && n < 0.005 ? '<0.01' : fine.format(n);
const amount = n => n >= 1000 ? rough.format(n) : exact(n);

// measuresOf returns what can be drawn, by name: the cost if there are prices, and each resource in the records. Memory and disk are in GB.
function measuresOf(records, { prices = {}, currency = '' }) {
  const used = new Set(records.flatMap(r => Object.keys(r.hours)));
  const units = new Map([['cpus', 'CPU-hours'], ['mem', 'Memory GB-hours'], ['disk', 'Disk GB-hours'], ['gpus', 'GPU-hours']]);
  const names = new Set([...resources.map(r => r.name).filter(name => used.has(name)), ...[...used].sort()]);
  const all = [...names].map(name => [name, {
    title: units.get(name) ?? `${name}-hours`, text: amount, of: r => (r.hours[name] ?? 0) / (name === 'mem' || name === 'disk' ? 1024 : 1),
  }]);
  const cost = {
    title: 'Cost', text: n => `${exact(n)} ${currency}`.trim(), of: r => sum(Object.entries(prices).map(([name, price]) => price * (r.hours[name] ?? 0))),
  };
  return Object.fromEntries(Object.keys(prices).length ? [['(cost)', cost], ...all] : all); // no resource has that name
}

const total = (records, measure) => sum(records.map(measure.of));

// Columns draws one stack for each start. Rows beyond the colors share the top of each.
function Columns({ rows, starts, grain, measure }) {
  const rest = rows.slice(hues.length);
  const series = [...rows.slice(0, hues.length), ...rest.length ? [{ name: `${rest.length} more`, records: rest.flatMap(r => r.records), color: gray }] : []]
    .map(s => ({ ...s, at: Map.groupBy(s.records, r => grains[grain].start(Date.parse(r.start))) }));
  const stacks = starts.map(start => series.map(s => ({ ...s, value: total(s.at.get(start) ?? [], measure) })).filter(s => s.value > 0));
  const peak = Math.max(...stacks.map(stack => sum(stack.map(s => s.value))));
  const when = at => new Date(at).toLocaleString('en-US', { ...grains[grain].format, timeZone: 'UTC' });
  return html`<div class="ledger">
    <div class="stacks" role="img" aria-label="${measure.title} for each ${grain}. The table below has the totals.">
      ${stacks.map((stack, n) => html`<div>${stack.map(s => html`<i title="${s.name}, ${when(starts[n])}: ${measure.text(s.value)}"
        style=${{ height: `${ratio(s.value, peak) * 100}%`, background: s.color }} />`)}</div>`)}
    </div>
    <div class="axis"><small>${when(starts[0])}</small><small>peak: ${measure.text(peak)}</small><small>${when(starts.at(-1))} (UTC)</small></div>
    <ul class="legend">${series.map(s => html`<li><i style=${{ background: s.color }} /><span>${s.name}</span></li>`)}</ul>
  </div>`;
}

function Report({ records, pricing, group, starts, grain, params }) {
  const measures = measuresOf(records, pricing);
  const chosen = pick(measures, params.of);
  const measure = measures[chosen];
  const rows = [...Map.groupBy(records, group.name)]
    .map(([name, records]) => ({ key: name, name, records, value: total(records, measure) }))
    .sort((a, b) => b.value - a.value || a.name.localeCompare(b.name))
    .map((row, n) => ({ ...row, color: hues[n] }));
  const whole = total(records, measure);
  const page = Math.max(0, Math.min(parseInt(params.page) || 0, Math.ceil(rows.length / pageSize) - 1));
  const share = row => html`<span class="meter"><${Bar} used=${ratio(row.value, whole)} />${percent(ratio(row.value, whole))}</span>`;
  const columns = [
    { title: group.title, cell: row => row.name },
    ...Object.values(measures).map(m => ({ title: m.title, kind: 'number', from: m !== measure && 'medium', cell: row => m.text(total(row.records, m)) })),
    { title: 'Share', cell: share },
  ];
  return html`
    <div class="tiles">${Object.values(measures).map(m => html`<section class="card tile">
      <h2>${m.title}</h2><p><strong>${m.text(total(records, m))}</strong></p>
    </section>`)}</div>
    <${Card} title="Each ${grain}" more=${html`<${Choice} label="Measure" param="of" options=${titles(measures)} chosen=${chosen} />`}>
      <${Columns} rows=${rows} starts=${starts} grain=${grain} measure=${measure} />
    <//>
    <${Card}>
      <${Table} label="Totals" columns=${columns} rows=${rows.slice(page * pageSize, (page + 1) * pageSize)} />
      ${rows.length > pageSize && html`<${Pager} total=${rows.length} page=${page} noun="row" />`}
    <//>`;
}

// Like the cluster's usage, that of jobs covers all teams, whichever the page's address names.
const jobsPath = () => urlOf('/v1/usage').split('?')[0];

function Totals({ usage: { data, error }, ...rest }) {
  if (error?.status === 501) return html`<${Notice} tone="plain">${error.message}<//>`;
  if (!data) return html`<${Waiting} error=${error} />`;
  const records = data.records?.filter(r => Object.keys(r.hours ?? {}).length) ?? [];
  return records.length ? html`<${Report} records=${records} ...${rest} />` : html`<${Card}><${Empty}>Nothing that you may see ran in this time.<//><//>`;
}

function JobTotals({ question, ...rest }) {
  return html`<${Totals} usage=${usePoll(jobsPath() + question, pause)} ...${rest} />`;
}

// Usage shows the page for some groups. Only a page that the master serves can have clusterGroups, and with those, prices.
export function Usage({ groups, params, children }) {
  const [by, range] = [pick(groups, params.by), pick(ranges, params.range, '30d')];
  const { grain, columns } = ranges[range];
  const starts = Array.from({ length: columns }, (_, n) => grains[grain].start(Date.now(), n + 1 - columns));
  const question = query({ since: new Date(starts[0]).toISOString(), step: grains[grain].step });
  const cluster = usePoll(groups.role && `/usage${question}`, pause);
  const view = { pricing: cluster.data ?? {}, group: groups[by], starts, grain, params };
  return html`
    <${Head} title="Usage" about="Resource-hours count what tasks were allocated, busy or not.">
      <${Choice} label="Group by" param="by" options=${titles(groups)} chosen=${by} />
      <${Choice} label="Time" param="range" options=${titles(ranges)} chosen=${range} />
      ${children}
    <//>
    ${by in jobGroups ? html`<${JobTotals} question=${question} ...${view} />` : html`<${Totals} usage=${cluster} ...${view} />`}`;
}

// JobUsage is the page at a job scheduler, which knows no prices.
export function JobUsage({ params, session }) {
  const cluster = atMaster(session, ['usage']);
  return html`<${Usage} params=${params} groups=${jobGroups}>
    ${cluster && html`<a class="button" href=${cluster}><${Icon} name="cluster" />Cluster</a>`}
  <//>`;
}
