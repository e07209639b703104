// The page of one job.
import { Confirm } from '../action.js';
import { capital, commandLine, count, duration, number, ratio } from '../format.js';
import { html, useState } from '../html.js';
import { Ago, Bar, Card, Choice, Empty, Facts, Head, Notice, Search, State, Tabs, Waiting, chips, code, useNow } from '../parts.js';
import { link } from '../route.js';
import { Table } from '../table.js';
import { promote, restart, rollBack, scale, stop } from './change.js';
import { atMaster, pathOf, reachesAgents, useData } from './data.js';
import { Day } from './day.js';
import { File } from './file.js';
import { Logs, logsOf } from './logs.js';
import { Paged, matches, note, traitsOf } from './jobs.js';
import {
  Meter, brief, digestsOf, isActive, isBatch, isDeploying, isParameterized, jobLink, lastRun, progressOf, releasesOf, resourcesOf, sizeOf,
  stateOf, stateOfInstance,
} from './status.js';
import { Usage } from './usage.js';
import { Versions } from './versions.js';

const when = at => at && html`<${Ago} at=${at} />`;

// taskAt returns the address of an instance's page at the master. Of several tasks, it's that of the main one, or else of the first.
function taskAt(session, { id, containers }, ...tab) {
  const task = containers && (containers.find(c => c.name === session.mainTask) ?? containers[0]);
  return atMaster(session, ['tasks', session.framework, task ? `${id}.${task.name}` : id, ...tab]);
}

// logsAt returns the address of an instance's output. The job's own page finds it even if the master has forgotten the instance.
const logsAt = (session, instance) => reachesAgents() ? logsOf(session.job, instance) : taskAt(session, instance, 'logs');

function Problems({ job, session }) {
  const failure = job.last_failure;
  const ended = isBatch(job) ? lastRun(job) : job.deployment;
  const failed = ended?.phase === 'failed';
  const culprit = failure && html`<a href=${logsAt(session, failure)}>Logs</a>`;
  const logs = job.failures > 0 && culprit;
  return html`
    ${failed && html`<${Notice}><b>${isBatch(job) ? `Run ${ended.number}` : `Version ${job.version}`} failed:</b> ${brief(ended.message)} ${logs}<//>`}
    ${job.deployment?.rollback && html`<${Notice} tone="warn">It went ${brief(job.reason)} ${culprit}<//>`}
    ${job.waiting && html`<${Notice} tone="warn">
      ${job.position ? html`<a href=${link(['queue'])}>Number ${job.position} in the queue:</a>` : html`<b>Waiting:</b>`} ${brief(job.waiting, 1000)}<//>`}
    ${job.not_ready && !failed && html`<${Notice} tone="warn"><b>Not ready:</b> ${brief(job.not_ready, 500)}<//>`}
    ${job.mixed_image && html`<${Notice} tone="warn"><b>Its instances run different images</b> for ${brief(job.mixed_image)}. A restart gives them all the newest one.<//>`}
    ${job.routes?.filter(r => r.problem).map(r => html`<${Notice} tone="warn"><b>Route ${r.url} isn't served:</b> ${brief(r.problem)}<//>`)}
    ${job.certificates?.filter(c => c.problem).map(c => html`<${Notice} tone="warn"><b>Certificate for ${c.host}:</b> ${brief(c.problem)}<//>`)}
    ${job.volumes?.map(text => html`<${Notice} tone="warn"><b>Volume:</b> ${brief(text, 1000)}<//>`)}
    ${job.templates?.map(text => html`<${Notice} tone="warn"><b>Templates:</b> ${brief(text)}<//>`)}
    ${logs && !failed && html`<${Notice} tone="warn"><b>An instance failed</b> ${when(failure.since)}: ${brief(failure.message)} ${logs}<//>`}`;
}

const lastFailure = ({ last_failure: f }) => f && html`${when(f.since)}${f.replaced > 0 && ` (attempt ${f.replaced + 1})`}`;

function Progress({ job, spec }) {
  const { done, of, word } = progressOf(job);
  const run = lastRun(job);
  const d = job.deployment ?? {};
  const title = isBatch(job) ? (run.number ? `Run ${run.number}` : 'Runs') : isDeploying(job) ? `Deployment of version ${job.version}` : 'Health';
  const running = job.instances?.length ?? 0;
  return html`<${Card} title=${title}>
    ${of > 0 && html`<div class="tile progress">
      <p><strong>${number(done)}</strong> of ${number(of)} ${word}</p>
      <${Bar} used=${ratio(done, of)} offered=${ratio(Math.max(0, Math.min(of - done, isBatch(job) ? running : running - job.old - job.updated)), of)} />
    </div>`}
    ${isParameterized(job) ? html`<${Empty}>Each <code>mezzo job dispatch ${job.name}</code> starts a job with these settings.
      ${' '}<a href=${link(['jobs'], { q: `${job.name}/dispatch-` })}>Show those jobs</a><//>`
    : isBatch(job) && !run.number && !job.next_run && html`<${Empty}>It hasn't run yet.<//>`}
    <${Facts} of=${isBatch(job) ? {
      Running: isActive(run.phase) && count(running, 'instance'), 'Failed indexes': brief(run.array?.failed?.join(', ')),
      'Failed attempts': run.failures, Started: when(run.started), Ended: when(run.ended),
      'Next run': job.next_run && new Date(job.next_run).toLocaleString(),
    } : {
      Serving: count(job.serving, 'instance'), 'Old versions': job.old && `${count(job.old, 'instance')}, ${number(job.old_serving ?? 0)} still serving`,
      Strategy: spec?.update.strategy, 'Last failure': lastFailure(job), 'Stable version': job.stable,
      [d.phase === 'succeeded' ? 'Deployed' : 'Last progress']: when(d.progress), Message: d.phase !== 'failed' && brief(d.message),
      Next: d.phase === 'paused' && 'Promote the new version, or roll it back.',
    }} />
  <//>`;
}

function autoscaling({ autoscale: a, scaling: s = {} }) {
  const use = (name, key) => a[key] && `${name} ${key in s ? `at ${s[key]}%` : 'unknown'} (target ${a[key]}%)`;
  return a && {
    Autoscale: [`${a.min} to ${a.max} instances`, use('CPU', 'cpu'), use('memory', 'mem')].filter(Boolean).join(', ') + (s.note ? `; ${s.note}` : ''),
    'Last scaled': s.decision && html`${when(s.decided)}, ${s.decision}`,
  };
}

const Details = ({ job, spec, spec: { task } }) => html`<${Card} title="Details"><${Facts} of=${{
  Owner: job.owner && `${brief(job.owner)}${job.person ? ' (personal job)' : ''}`,
  Image: code(brief(task.image)), Digests: digestsOf(Object.entries(job.images ?? {})),
  Command: code(brief(task.command || commandLine(task.args), 1000)), Containers: chips(task.containers?.map(c => c.name)),
  Resources: resourcesOf(task), Priority: spec.priority, Scheduling: chips(traitsOf(spec)), ...autoscaling(job),
  'At once': spec.max_parallel && count(spec.max_parallel, 'instance'), 'Dispatched from': spec.dispatch_of && jobLink({ name: spec.dispatch_of }),
  Parameters: chips(spec.parameter?.map(p => brief('default' in p ? `${p.name}=${p.default}` : p.name))),
  Schedule: code(spec.cron?.schedule), After: chips(spec.after?.map(name => jobLink({ name }))), Ports: chips(task.port?.slice(0, 20).map(p => p.name)),
  Networks: chips(task.networks), Volumes: chips(task.volume?.map(v => brief(v.path))), Secrets: chips(task.secret?.map(s => s.name)),
}} /><//>`;

function certificateOf(job, route) {
  const c = job.certificates?.find(c => c.host === route.host);
  return c?.expires ? `${c.issuer || c.source}, until ${new Date(c.expires).toLocaleDateString()}` : 'None';
}

// A tenant chooses the address. A link to this server would send a request with the viewer's rights, so that is only text.
// So are TCP routes and wildcards, which a browser can't open.
const routeLink = ({ url }) => /^https?:\/\/[^*]/.test(url) && URL.canParse(url) && new URL(url).host !== location.host
  ? html`<a href=${url} rel="noreferrer">${url}</a>` : url;

const Routes = ({ job }) => html`<${Card} title="Routes"><${Table} label="Routes" rows=${job.routes.map(r => ({ ...r, key: r.url }))} columns=${[
  { title: 'Address', cell: routeLink },
  { title: 'State', cell: r => html`<${State} of=${r.problem ? 'not served' : r.instances ? 'served' : 'no instances'} />` },
  { title: 'Port', from: 'medium', cell: r => r.port },
  { title: 'Instances', kind: 'number', from: 'medium', cell: r => r.instances },
  { title: 'Certificate', from: 'medium', cell: r => certificateOf(job, r) },
]} /><//>`;

const Output = ({ instance, session }) => html`<span class="links">
  <a class="link" href=${logsAt(session, instance)}>Logs</a>
  ${instance.phase === 'running' && html`<a class="link" href=${taskAt(session, instance, 'terminal')}>Terminal</a>`}
</span>`;

function Instances({ job, session, params }) {
  const { state = isBatch(job) && !isActive(lastRun(job).phase) ? 'ended' : 'active' } = params;
  const all = (state === 'ended' ? job.ended?.toReversed() : job.instances) ?? [];
  const options = { active: 'Active', ended: 'Ended' };
  return html`<${Card}>
    <div class="tools"><${Search} label="Search instances" /><${Choice} label="State" param="state" options=${options} chosen=${state} /></div>
    <${Paged} noun="instance" rows=${all.filter(i => matches(i.id, i.host, stateOfInstance(i)))} empty=${all.length ? 'No instances match.' : `No ${state === 'ended' ? state : 'active'} instances.`}
      columns=${[
        { title: 'Instance', cell: i => html`<a href=${taskAt(session, i)} title=${i.id}>${i.id}</a>` },
        { title: 'State', cell: i => html`<${State} of=${stateOfInstance(i)} />` },
        { title: 'Index', kind: 'number', from: 'medium', cell: i => i.index },
        { title: 'Version', kind: 'number', from: 'medium', cell: i => i.version },
        { title: 'Agent', from: 'medium', cell: i => html`<a href=${atMaster(session, ['agents', i.agent])}>${i.host}</a>${i.ports && `:${i.ports[0].number}`}` },
        { title: 'Since', from: 'wide', cell: i => when(i.since) },
        { title: 'Replaced', kind: 'number', from: 'medium', cell: i => i.replaced ?? 0 },
        { title: 'Message', from: 'wide', cell: i => note(i.message) },
        { title: 'Open', cell: i => html`<${Output} instance=${i} session=${session} />` },
      ]} />
  <//>`;
}

const Runs = ({ job }) => html`<${Card}><${Paged} noun="run" rows=${(job.runs ?? []).map(r => ({ ...r, key: r.number })).reverse()} empty="It hasn't run yet." columns=${[
  { title: 'Run', cell: r => r.number },
  { title: 'State', cell: r => html`<${State} of=${r.phase} />` },
  { title: 'Instances', cell: r => sizeOf(r) ? html`<${Meter} done=${r.succeeded} of=${sizeOf(r)} word="done" />` : `${number(r.succeeded)} done` },
  { title: 'Version', kind: 'number', from: 'medium', cell: r => r.version },
  { title: 'Started', from: 'medium', cell: r => when(r.started) },
  { title: 'Took', kind: 'number', from: 'medium', cell: r => r.ended ? duration(new Date(r.ended) - new Date(r.started)) : '–' },
  { title: 'Message', from: 'wide', cell: r => note(r.message) },
]} /><//>`;

function changesOf(job, history) {
  const current = history.at(-1);
  const earlier = history.find(v => v.number === (current.previous || current.number - 1));
  return [
    job.deployment?.phase === 'paused' && promote(job), job.type === 'service' && scale(job, current),
    !isParameterized(job) && restart(job, current), earlier && !isBatch(job) && rollBack(job, earlier.number),
    !job.stopped && (!isBatch(job) || isActive(lastRun(job).phase) || job.next_run || isParameterized(job)) && stop(job, current),
  ].filter(Boolean);
}

function Known({ job, tab, session, params }) {
  const { data: refusals } = useData(pathOf('refusals', job.name), `${job.version} ${Math.floor(useNow(5000) / 30_000)}`);
  const { data: history, error } = useData(pathOf('history', job.name), job.version);
  const [asking, ask] = useState();
  const spec = history?.at(-1).spec;
  const page = { session: { ...session, job: job.name, mainTask: spec?.task.name }, params };
  const changes = history ? changesOf(job, history) : [];
  const refused = changes.map(c => refusals?.[c.change]).findLast(Boolean);
  const tabs = {
    '': 'Summary', ...reachesAgents() && { logs: 'Logs' }, ...isBatch(job) && !isParameterized(job) && { runs: 'Runs' }, file: 'File', versions: 'Versions',
  };
  const shown = Object.hasOwn(tabs, tab) ? tab : '';
  return html`
    <${Head} title=${job.name} parent="jobs" state=${stateOf(job)} about="${capital(job.type)}${job.type === 'service' ? '' : ' job'}, version ${job.version}.">
      ${releasesOf(job) && html`<a class="button" href=${releasesOf(job)}>Releases</a>`}
      ${changes.map(change => html`
        <button key=${change.label} class="button ${change.label === 'Promote' ? 'primary' : ''}" title=${refusals?.[change.change]}
          disabled=${history.at(-1).number !== job.version || change.change in (refusals ?? {})} onClick=${() => ask(change)}>${change.label}</button>`)}
    <//>
    ${refused && html`<p class="refusal">Not allowed: ${refused}</p>`}
    <${Tabs} base=${['jobs', job.name]} current=${shown} tabs=${tabs} />
    ${shown === '' && html`
      <${Problems} job=${job} ...${page} />
      ${job.instances?.some(i => i.phase === 'running') && html`<${Usage} job=${job} />`}
      ${spec && !spec.dispatch_of && html`<${Day} name=${job.name} />`}
      <div class="columns"><${Progress} job=${job} spec=${spec} />${spec && html`<${Details} job=${job} spec=${spec} />`}</div>
      ${job.routes?.length > 0 && html`<${Routes} job=${job} />`}
      ${!isParameterized(job) && html`<${Instances} job=${job} ...${page} />`}`}
    ${shown === 'logs' && html`<${Logs} name=${job.name} params=${params} />`}
    ${shown === 'runs' && html`<${Runs} job=${job} />`}
    ${shown === 'file' && html`<${File} job=${job} />`}
    ${shown === 'versions' && (history ? html`<${Versions} job=${job} history=${history} ask=${ask} refusal=${refusals?.rollback} />` : html`<${Waiting} error=${error} />`)}
    ${asking && html`<${Confirm} key="confirm" ...${asking} close=${() => ask()} />`}`;
}

export function Job({ path: [name, tab], ...page }) {
  const { data, error } = useData(pathOf('jobs', name));
  // A name such as ".." leads to another endpoint.
  if (error?.status === 404 || data && data.name !== name) {
    return html`<${Head} title="No such job" parent="jobs" /><${Card}><${Empty}>The team has no job with this name. It may have been purged.<//><//>
      ${reachesAgents() && html`<${Logs} name=${name} params=${page.params} />`}`;
  }
  return data ? html`<${Known} job=${data} tab=${tab} ...${page} />` : html`<${Waiting} error=${error} />`;
}
