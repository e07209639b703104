// Charts of what a job's instances use together. Nobody stores this, so they begin when the page is opened.
import { usePoll } from '../api.js';
import { Chart, maxSamples } from '../chart.js';
import { bytes, count, number, sum } from '../format.js';
import { html, useEffect, useState } from '../html.js';
import { Notice } from '../parts.js';
import { pathOf, urlOf } from './data.js';

const megabyte = 2 ** 20;

// cpusBetween returns how many CPUs the instances have used between two measurements, or nothing if no instance is in both.
function cpusBetween(before, after) {
  const rates = after.instances.map(now => {
    const then = before.instances.find(i => i.id === now.id);
    return (now.cpu_seconds - then?.cpu_seconds) / (new Date(now.time) - new Date(then?.time)) * 1000;
  }).filter(Number.isFinite);
  return rates.length ? Math.max(0, sum(rates)) : undefined;
}

export function Usage({ job }) {
  const { data, error } = usePoll(urlOf(pathOf('usage', job.name)));
  const [samples, set] = useState([]);
  useEffect(() => {
    if (data?.instances.length) set([...samples, { ...data, at: Date.now() / 1000 }].slice(-maxSamples));
  }, [data]);
  const problem = error?.message ?? data?.problem;
  const last = samples.at(-1)?.instances ?? [];
  if (problem && !last.length) return html`<${Notice} tone="plain">Usage isn't available: ${problem}<//>`;
  const cpus = samples.slice(1).map((s, n) => ({ at: s.at, value: cpusBetween(samples[n], s) })).filter(p => p.value !== undefined);
  const memory = samples.filter(s => s.instances.some(i => 'mem_used' in i)).map(s => ({ at: s.at, value: sum(s.instances.map(i => i.mem_used ?? 0)) * megabyte }));
  const whose = last.length && last.length < data?.running ? ` by ${last.length} of ${count(data.running, 'instance')}` : '';
  return html`<div class="tiles">
    <${Chart} title="CPUs in use${whose}" points=${cpus} allocated=${sum(last.map(i => i.cpus))} text=${number} />
    <${Chart} title="Memory in use${whose}" points=${memory} allocated=${sum(last.map(i => i.mem)) * megabyte} text=${bytes} />
  </div>`;
}
