// The machines that differ from the cluster's file, as in `mezzo status`.
import { repeat, request } from '../api.js';
import { useEffect, useState } from '../html.js';

const get = async (url, signal) => (await request(url, { signal })).json();
const someOf = names => names.slice(0, 5).join(', ') + (names.length > 5 ? ` and ${names.length - 5} more` : '');

// read returns the document and the daemons' reports. The masters give reports only to those who may read the document.
async function read(signal) {
  const reportsOf = (kind, list) => list.map(d => ({ kind, ...(d.revisions ?? d).settings })).filter(r => r.machine);
  const masters = reportsOf('master', await get('/masters', signal));
  if (!masters.length) return;
  const [stored, agents, schedulers] = await Promise.all([
    get('/documents/host/cluster', signal), get('/agent-revisions', signal), get('/ui/jobs/v1/members', signal).catch(() => []),
  ]);
  const bytes = Uint8Array.from(atob(stored.data ?? ''), c => c.charCodeAt(0));
  return {
    file: bytes.length ? JSON.parse(new TextDecoder().decode(bytes)) : { current: { number: 0 } },
    reports: [...masters, ...reportsOf('scheduler', schedulers), ...reportsOf('agent', agents)],
  };
}

// differencesOf returns a tone and a text for each way in which a daemon differs.
function differencesOf(r, file) {
  const wanted = (file.assignments?.find(a => a.machines.includes(r.machine))?.revision ?? file.current).number;
  const differs = !r.trial && r.revision !== wanted, failed = r.failure?.revision === wanted;
  return [
    r.trial && ['warn', `Trying revision ${r.revision} of the cluster's file, which isn't confirmed yet.`],
    differs && failed && ['bad', `Gone back from revision ${wanted} of the cluster's file to ${r.revision}: ${r.failure.reason}`],
    differs && !failed && ['bad', `Revision ${r.revision} of the cluster's file instead of ${wanted}. The daemon's log says why.`],
    r.overridden && ['note', `The machine's own file overrides ${someOf(r.overridden)}.`],
    r.unadopted && !file.current.number && ['note', 'The files are from an earlier release. For this release\'s defaults, run mezzo cluster adopt.'],
  ].filter(Boolean);
}

function rolloutOf({ assignments, lease }) {
  if (!assignments?.length) return [];
  const { number } = assignments.at(-1).revision;
  if (Date.parse(lease?.until) > Date.now()) return [['warn', `Revision ${number} of the cluster's file is being rolled out.`, `By ${lease.by}.`]];
  return [['bad', `The rollout of revision ${number} is unfinished.`, 'Run the same command again, or undo it with mezzo cluster rollback.']];
}

// useFileDifferences returns a tone, a headline and a text for each difference. Daemons that differ in the same way share one.
export function useFileDifferences() {
  const [found, set] = useState();
  useEffect(() => repeat(5000, signal => read(signal).then(set, () => {})), []); // the page already says if the master is down
  if (!found) return [];
  const all = found.reports.flatMap(r => differencesOf(r, found.file).map(([tone, text]) => ({ tone, text, name: `${r.host} (${r.kind})` })));
  const groups = [...Map.groupBy(all, d => d.text).values()];
  return [...rolloutOf(found.file), ...groups.map(alike => [alike[0].tone, `On ${someOf(alike.map(d => d.name).sort())}:`, alike[0].text])];
}
