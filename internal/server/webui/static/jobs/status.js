// What the status of a job means.
import { amounts, number, ratio } from '../format.js';
import { html } from '../html.js';
import { Bar, code, tones } from '../parts.js';
import { link } from '../route.js';

tones.good.push('succeeded', 'served');
tones.busy.push('deploying', 'rolling back', 'pending', 'stopping', 'canary', 'standby');
tones.warn.push('degraded', 'on trial', 'queued', 'not ready', 'not healthy', 'not served', 'no instances');
tones.plain.push('stopped', 'idle', 'parameterized');

export const isActive = phase => Boolean(phase) && !['succeeded', 'failed', 'stopped', 'lost'].includes(phase);
export const isBatch = job => job.type === 'batch';
export const isParameterized = job => Boolean(job.parameters) && !job.dispatch_of;
export const isDeploying = job => !job.stopped && isActive(job.deployment?.phase);
export const lastRun = job => job.runs?.at(-1) ?? {};

export function stateOf(job) {
  const { phase, rollback } = job.deployment ?? {};
  if (job.stopped) return isActive(phase) ? 'stopping' : 'stopped';
  if (isParameterized(job)) return 'parameterized';
  if (job.position && !job.serving && !lastRun(job).succeeded) return 'queued';
  if (job.undone && job.undone === lastRun(job).number && !isActive(lastRun(job).phase)) return 'idle'; // its release has gone back
  if (isBatch(job)) return lastRun(job).phase || (job.next_run ? 'scheduled' : 'idle');
  if (phase === 'succeeded') return job.serving < job.wanted ? 'degraded' : job.wanted ? 'running' : 'idle';
  if (phase === 'running') return rollback ? 'rolling back' : 'deploying';
  return phase === 'paused' ? 'on trial' : phase;
}

// unmet has a bit for each condition; those of health checks begin at 4.
export function stateOfInstance({ phase, unmet, standby, trial }) {
  if (phase !== 'running') return phase;
  if (unmet) return unmet >= 4 ? 'not healthy' : 'not ready';
  return standby ? 'standby' : trial ? 'canary' : phase;
}

// sizeOf returns how many instances a run has, if that is known.
export const sizeOf = run => run.array?.count ?? (run.attempts ? atob(run.attempts).length : run.phase === 'succeeded' && run.succeeded);

// progressOf returns how many instances are ready or done, of how many.
export function progressOf(job) {
  if (isBatch(job)) return { done: lastRun(job).succeeded, of: sizeOf(lastRun(job)), word: 'done' };
  return { done: isDeploying(job) || job.old_serving ? job.updated : job.serving, of: job.wanted, word: 'ready' };
}

export const Meter = ({ done, of, word }) => of > 0
  ? html`<span class="meter"><${Bar} used=${ratio(done, of)} /><span>${number(done)} of ${number(of)}<span class="medium"> ${word}</span></span></span>`
  : '–';

// noteOf returns what went wrong with a job, or what it waits for.
export function noteOf(job) {
  const { phase, message } = (isBatch(job) ? lastRun(job) : job.deployment) ?? {};
  const text = phase === 'failed' && message || job.waiting || job.not_ready || message || (job.deployment?.rollback ? `It went ${job.reason}` : '');
  const failing = !job.stopped && (phase === 'failed' || job.deployment?.rollback || job.failures > 0 && (!isBatch(job) || isActive(phase)));
  const cause = failing && job.last_failure?.message;
  return cause && !text.includes(cause) ? [`An instance failed: ${cause}`, text].filter(Boolean).join(' · ') : text;
}

// groupOf returns the path before a job's last name, such as "shop/".
export const groupOf = ({ name }) => name.slice(0, name.lastIndexOf('/') + 1);

// releasesOf returns the address of the releases of a job's group. Dispatches and one-off commands belong to none.
export const releasesOf = job => groupOf(job) && !job.dispatch_of && !job.one_off && link(['jobs', groupOf(job)]);

// digestsOf lists the images whose digests are known. It takes pairs of a name and a digest.
export function digestsOf(images) {
  const known = new Set(images.filter(([, digest]) => digest).map(([name, digest]) => `${brief(name)}@${digest}`));
  return code([...known].join('\n'));
}

export const resourcesOf = ({ cpus, mem, disk, gpus, gpu_fraction }) => amounts([cpus, mem, disk, gpus || gpu_fraction]);
export const jobLink = ({ name }) => html`<a href=${link(['jobs', name])} title=${name}>${name}</a>`;
export const brief = (text, most = 300) => text?.length > most ? `${text.slice(0, most)}…` : text;
