// Charts of what a task uses. Nobody stores this, so they begin when the page is opened.
import { at, usePoll } from '../api.js';
import { Chart, maxSamples } from '../chart.js';
import { bytes, number } from '../format.js';
import { html, useEffect, useState } from '../html.js';
import { Notice } from '../parts.js';

const cpuTime = s => (s.cpus_user_time_secs ?? 0) + (s.cpus_system_time_secs ?? 0);

export function Usage({ task }) {
  const container = task.container.parent ?? task.container;
  const { data, error } = usePoll(at(task.agent.id, '/containers', { container_id: container.value }), 1000);
  const [samples, set] = useState([]);
  useEffect(() => {
    const sample = data?.[0]?.statistics;
    if (sample && sample.timestamp !== samples.at(-1)?.timestamp) set([...samples, sample].slice(-maxSamples));
  }, [data]);
  if (error || data?.length === 0) {
    return html`<${Notice} tone="plain">Usage isn't available. ${error?.message ?? "The container isn't running, or you may not see it."}<//>`;
  }
  const cpus = samples.slice(1).map((s, i) => ({
    at: s.timestamp, value: Math.max(0, (cpuTime(s) - cpuTime(samples[i])) / (s.timestamp - samples[i].timestamp)),
  }));
  const memory = samples.map(s => ({ at: s.timestamp, value: Number(s.mem_total_bytes ?? s.mem_rss_bytes ?? 0) }));
  const whose = task.executor === task.id ? '' : ' by its executor and all tasks there';
  const last = samples.at(-1);
  return html`<div class="tiles">
    <${Chart} title="CPUs in use${whose}" points=${cpus} allocated=${last?.cpus_soft_limit ?? task.has[0]} text=${number} />
    <${Chart} title="Memory in use${whose}" points=${memory} allocated=${Number(last?.mem_soft_limit_bytes ?? task.has[1] * 2 ** 20)} text=${bytes} />
  </div>`;
}
