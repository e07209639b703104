// The page of a group's releases.
import { Confirm } from '../action.js';
import { capital } from '../format.js';
import { html, useState } from '../html.js';
import { Ago, Card, Empty, Head, Notice, State, Waiting, tones, useNow } from '../parts.js';
import { link } from '../route.js';
import { pathOf, send, useData } from './data.js';
import { Paged } from './jobs.js';
import { brief, groupOf } from './status.js';

tones.good.push('current');
tones.plain.push('deployed', 'skipped');

const states = { running: 'deploying', paused: 'on trial', succeeded: 'deployed' };

// originOf returns the number of the release that has first deployed a release's versions.
const originOf = release => release.restores ?? release.number;
const jobsOf = release => Object.keys(release?.versions ?? {});
const listOf = names => brief([...new Set(names)].join(', '));

// detailsOf says what a release waits for or why it has failed, and what it has done.
function detailsOf({ phase, message, fallback, restores, migrated }) {
  const progress = {
    pending: `Waiting for ${message}`, paused: 'Waiting for promotion',
    rolling_back: `Failed, and is going back to release ${fallback}: ${message}`,
    rolled_back: `Failed, and went back to release ${fallback}: ${message}`,
  }[phase] ?? message;
  return [restores && `A rollback to release ${restores}`, brief(progress, 500), migrated && `Migrations that ran: ${listOf(migrated)}`]
    .filter(Boolean).join(' · ');
}

// rollBack returns the change that takes a group back to a release. It's refused if the group has a newer release by then.
function rollBack(group, releases, target, report) {
  const expect = releases.at(-1).number;
  const migrated = listOf(releases.filter(r => r.number > originOf(target)).flatMap(r => r.migrated ?? []));
  const unfinished = releases.some(r => ['pending', 'running', 'paused'].includes(r.phase));
  async function run() {
    const response = await send(pathOf('releases', group), { back_to: target.number, expect });
    report((await response.json()).note);
  }
  const children = [
    "The group's jobs get that release's images and settings, and jobs that were added since stop. Secrets and volumes stay as they are.",
    migrated && `These migrations have run since, and aren't undone: ${migrated}.`,
    unfinished && 'This ends the releases that are under way or wait.',
  ].filter(Boolean).join(' ');
  return { label: 'Roll back', question: `Roll ${group} back to release ${target.number}?`, run, children };
}

// useRefusal returns why the viewer may not roll the group back, if that's so. Policies decide about jobs, so it asks about one that
// the usual rollback would change. The scheduler checks the others when the viewer confirms.
function useRefusal({ releases, previous }) {
  const latest = releases.findLast(r => r.versions);
  const target = releases.find(r => r.number === previous) ?? latest;
  const name = jobsOf(target).find(name => target.versions[name] !== latest.versions[name]) ?? jobsOf(target)[0];
  return useData(name && pathOf('refusals', name), `${latest?.number} ${Math.floor(useNow(5000) / 30_000)}`).data?.rollback;
}

const Commit = ({ of }) => of ? html`<code title=${of}>${of.replace(/^(\w{10})\w+/, '$1')}</code>` : '–';

function Known({ group, history, history: { releases, current, previous } }) {
  const [asking, ask] = useState();
  const [note, report] = useState();
  const refusal = useRefusal(history);
  const numbered = number => releases.find(r => r.number === number);
  const isTarget = r => r.phase === 'succeeded' && !(current && originOf(r) === originOf(numbered(current)));
  const button = (target, label) => html`<button class="button" title=${refusal} disabled=${Boolean(refusal)}
    onClick=${() => ask(rollBack(group, releases, target, report))}>${label}</button>`;
  const about = current ? `Release ${current} is current.` : "No release is current: the group's jobs don't all run one good release.";
  return html`
    <${Head} title="Releases of ${group}" parent="jobs" about=${about}>
      <a class="button" href=${link(['jobs'], { q: group })}>Show its jobs</a>
      ${numbered(previous) && button(numbered(previous), 'Roll back')}
    <//>
    ${refusal && html`<p class="refusal">Not allowed: ${refusal}</p>`}
    ${note && html`<${Notice} tone="warn">${capital(note)}<//>`}
    <${Card}><${Paged} noun="release" rows=${releases.map(r => ({ ...r, key: r.number, note: detailsOf(r) })).reverse()} columns=${[
      { title: 'Release', cell: r => r.number },
      { title: 'Result', cell: r => html`<${State} of=${r.number === current ? 'current' : states[r.phase] ?? r.phase} />` },
      { title: 'Time', from: 'medium', cell: r => html`<${Ago} at=${r.time} />` },
      { title: 'By', from: 'medium', cell: r => brief(r.author ?? '–', 40) },
      { title: 'Commit', from: 'medium', cell: r => html`<${Commit} of=${r.commit} />` },
      { title: 'Details', kind: 'message', from: 'wide', cell: r => r.note },
      { title: 'Action', cell: r => isTarget(r) && button(r, `Roll back to ${r.number}`) },
    ]} /><//>
    ${asking && html`<${Confirm} key="confirm" ...${asking} close=${() => ask()} />`}`;
}

// The jobs of a group such as "shop/api/" can belong to the releases of the group around it.
function None({ group }) {
  const outer = groupOf({ name: group.slice(0, -1) });
  return html`<${Head} title="No releases" parent="jobs" /><${Card}><${Empty}>The group ${brief(group)} has no releases that you may see.
    ${' '}${outer && html`Its jobs may belong to <a href=${link(['jobs', outer])}>the releases of ${brief(outer)}</a>.`}<//><//>`;
}

export function Releases({ path: [group] }) {
  const { data, error } = useData(pathOf('releases', group));
  if (error?.status === 404) return html`<${None} group=${group} />`;
  return data ? html`<${Known} group=${group} history=${data} />` : html`<${Waiting} error=${error} />`;
}
