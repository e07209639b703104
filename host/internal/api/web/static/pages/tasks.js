import { Action } from '../action.js';
import { post } from '../api.js';
import { amounts, capital, clock, commandLine, duration, resources, words } from '../format.js';
import { html } from '../html.js';
import { JobButton, isScheduler } from '../jobs.js';
import { List } from '../list.js';
import { useLive, useMay } from '../live.js';
import { Ago, Card, Choice, Facts, Head, Icon, Missing, State, Tabs, Waiting, agentLink, chips, code, frameworkLink, taskLink, tone } from '../parts.js';
import { link, sandbox } from '../route.js';
import { Files, Log } from './files.js';
import { Terminal } from './terminal.js';
import { Usage } from './usage.js';

export const taskColumns = [
  { title: 'Task', sort: 'name', cell: taskLink },
  { title: 'State', cell: t => html`<${State} of=${t.state} />` },
  { title: 'Framework', from: 'medium', cell: t => frameworkLink(t.framework) },
  { title: 'Role', from: 'wide', cell: t => t.role },
  { title: 'Agent', cell: t => agentLink(t.agent) },
  ...resources.slice(0, 2).map(r => ({ title: r.title, sort: r.name, kind: 'number', from: 'medium', cell: t => r.text(t.has[r.index]) })),
  { title: 'Started', sort: 'started', kind: 'number', from: 'medium', cell: t => html`<${Ago} at=${t.started} />` },
  { title: 'Ended', kind: 'number', from: 'wide', cell: t => html`<${Ago} at=${t.ended} />` },
];

const states = { '': 'All', active: 'Active', unhealthy: 'Unhealthy', failed: 'Failed', unreachable: 'Unreachable', ended: 'Ended' };

export const noTasks = () => html`No tasks to show. To run one: <code>mezzo run -- 'echo hello'</code>`;

// TaskList lists the tasks of a framework, an agent or a role, or all of them.
export const TaskList = only => html`<${List} noun="task" columns=${taskColumns} states=${states} only=${only} empty=${noTasks()} />`;

export const Tasks = ({ params: { role } }) => html`
  <${Head} title=${role ? `Tasks of role ${role}` : 'Tasks'} parent=${role && 'roles'} about="What runs now, and what has ended recently." />
  <${TaskList} role=${role} />`;

// A tenant chooses the URL. A link to this master would send a request with the viewer's rights, so that is only text.
const isWeb = url => /^https?:\/\//.test(url) && URL.canParse(url);
const isLink = url => isWeb(url) && new URL(url).host !== location.host;
export const webUI = url => isLink(url) ? html`<a href=${url} rel="noreferrer">${url}</a>` : isWeb(url) && url;

// WebUI links to a framework's own pages.
export function WebUI({ url, task }) {
  if (!isLink(url)) return null;
  if (isScheduler(url)) return html`<${JobButton} url=${url} task=${task} />`;
  return html`<a class="button" href=${url} rel="noreferrer"><${Icon} name="cluster" />Web UI<small>${new URL(url).host}</small></a>`;
}

const Timeline = ({ steps }) => html`<ol class="timeline">${steps.map((step, i) => html`<li class=${tone(step.state)}>
  <div><b>${capital(words(step.state))}</b><small>${i > 0 && `+${duration(step.at - steps[i - 1].at)} · `}${clock(step.at)}</small></div>
  <p>${step.message || capital(words(step.reason))}</p>
</li>`)}</ol>`;

const Summary = ({ task }) => summary(task, useLive('command', { framework: task.framework.id, task: task.id }).data ?? {});

const summary = (task, line) => html`
  ${!task.ended && task.container && html`<${Usage} task=${task} />`}
  <div class="columns">
    <${Card} title="Timeline"><${Timeline} steps=${task.steps} /><//>
    <${Card} title="Details"><${Facts} of=${{
      ID: code(task.id), Image: code(task.image), Command: code(line.command), Arguments: code(commandLine(line.arguments)), User: task.user,
      Role: html`<a href=${link(['tasks'], { role: task.role })}>${task.role}</a>`,
      Resources: amounts(task.has), Ports: task.ports, Limits: chips(task.limits), Health: task.health,
      Addresses: chips(task.addresses), Executor: task.executor !== task.id && code(task.executor),
      Container: code(task.container?.value), Labels: chips(task.labels),
    }} /><//>
  </div>`;

const root = task => sandbox(task.framework.id, task.executor) + (task.container?.parent ? `/tasks/${task.id}` : '');

const Logs = ({ task, params: { file = 'stdout' } }) => html`<${Log} key=${root(task) + file} agent=${task.agent.id} path="${root(task)}/${file}">
  <${Choice} label="Stream" param="file" options=${{ stdout: 'stdout', stderr: 'stderr' }} />
<//>`;

function Kill({ task }) {
  const ids = { framework: task.framework.id, task: task.id };
  return html`<${Action} label="Kill" question="Kill ${task.name || task.id}?" may=${useMay('kill', ids)} run=${() => post('/kill', ids)}>
    The task gets SIGTERM, and SIGKILL after its grace period. Its framework may start a new one.
  <//>`;
}

export function Task({ path: [framework, id, tab = ''], params }) {
  const { data, error } = useLive('task', { framework, task: id });
  if (!data) return html`<${Waiting} error=${error} />`;
  const { task } = data;
  if (!task) return html`<${Missing} what="task" />`;
  return html`
    <${Head} title=${task.name || id} parent="tasks" state=${task.state}
      about=${html`Launched by ${frameworkLink(task.framework)} on ${agentLink(task.agent)}, <${Ago} at=${task.started} />.`}>
      <${WebUI} url=${task.url} task=${task} />${!task.ended && html`<${Kill} task=${task} />`}
    <//>
    <${Tabs} base=${['tasks', framework, id]} current=${tab} tabs=${{ '': 'Summary', logs: 'Logs', files: 'Files', terminal: 'Terminal' }} />
    ${tab === '' && html`<${Summary} task=${task} />`}
    ${tab === 'logs' && html`<${Logs} task=${task} params=${params} />`}
    ${tab === 'files' && html`<${Files} agent=${task.agent.id} root=${root(task)} />`}
    ${tab === 'terminal' && html`<${Terminal} task=${task} />`}`;
}
