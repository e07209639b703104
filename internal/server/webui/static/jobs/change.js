// Changes of a job. Each is made from what the page showed when it asked, and is refused if the job has a newer version by then.
import { capital, count } from '../format.js';
import { html } from '../html.js';
import { pathOf, send } from './data.js';
import { brief, isActive, isBatch, isDeploying, lastRun } from './status.js';

const submit = ({ number, spec }, fields) => send('/v1/jobs', {}, { expect: { [spec.name]: number }, ...fields });

// othersRun warns if a change would end a run that somebody else has started.
const othersRun = job => isBatch(job) && isActive(lastRun(job).phase) && job.owner && !job.mine
  && html` <b>${brief(job.owner)} has started this job, and its run hasn't ended.</b>`;

export function scale(job, current) {
  const { spec } = current;
  const field = {};
  async function run() {
    if (!/^\d{1,9}$/.test(field.current.value)) throw new Error('Enter a whole number, such as 3.');
    const n = Number(field.current.value);
    return submit(current, { scale: { [spec.name]: n } });
  }
  const effect = spec.autoscale ? `It goes on scaling by itself, between ${spec.autoscale.min} and ${spec.autoscale.max}.`
    : job.stopped ? 'This starts the job again.' : 'The instances that remain keep running.';
  return {
    change: 'scale', label: 'Scale', question: `Scale ${job.name}?`, run,
    children: html`${effect}<label>Instances<input class="field" inputmode="numeric" ref=${field} defaultValue=${spec.autoscale ? job.wanted : spec.count} /></label>`,
  };
}

export function restart(job, current) {
  const run = () => submit(current, { jobs: [current.spec], restart: true });
  const change = 'restart';
  if (isBatch(job)) {
    const children = html`This starts a new run, and stops one that is under way.${othersRun(job)}`;
    return { change, label: 'Run now', question: `Run ${job.name} now?`, run, children };
  }
  if (job.stopped) return { change, label: 'Start', question: `Start ${job.name}?`, run, children: `It runs with the settings of version ${current.number}.` };
  return { change, label: 'Restart', question: `Restart ${job.name}?`, run, children: `This replaces ${count(job.wanted, 'instance')}, as an update does.` };
}

export const stop = (job, current) => ({
  change: 'stop', label: 'Stop', question: `Stop ${job.name}?`, run: () => submit(current, { stop: [job.name] }),
  children: html`This ends ${count(job.instances?.length ?? 0, 'instance')}, and no more are started.
    ${' '}The job keeps its versions and volumes, so you can run it again.${othersRun(job)}`,
});

export const promote = job => ({
  change: 'promote', label: 'Promote', question: `Promote version ${job.version} of ${job.name}?`, children: `It replaces ${count(job.old, 'old instance')}.`,
  run: () => send(pathOf('promote', job.name), { expect: job.version }),
});

export const rollBack = (job, version) => ({
  change: 'rollback', label: 'Roll back', question: `Roll ${job.name} back to version ${version}?`,
  children: `Its settings become version ${job.version + 1}.
    Secrets keep their current values, unless the two versions differ in nothing else.
    ${isDeploying(job) ? 'This ends the deployment that is under way.' : ''}`,
  async run() {
    const { note } = await (await send(pathOf('rollback', job.name), { version, expect: job.version })).json();
    return { warnings: note ? [`${capital(note)}.`] : [] };
  },
});
