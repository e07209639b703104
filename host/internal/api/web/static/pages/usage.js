// Charts of what a task uses. Nobody stores this, so they begin when the page is opened.
import { at, usePoll } from '../api.js';
import { bytes, number } from '../format.js';
import { html, useEffect, useState } from '../html.js';
import { Notice } from '../parts.js';

const maxSamples = 300;

function Chart({ title, points, allocated, text }) {
  const peak = Math.max(0, ...points.map(p => p.value));
  const near = peak > allocated / 4; // otherwise the curve would be flat
  const top = (near ? Math.max(allocated, peak) * 1.1 : peak * 1.5) || 1;
  const last = points.at(-1);
  const span = Math.max(10, last ? last.at - points[0].at : 0);
  const x = p => 100 - (last.at - p.at) / span * 100;
  const y = value => 100 - value / top * 100;
  const line = points.map(p => `${x(p)},${y(p.value)}`).join(' ');
  return html`<section class="card tile">
    <h2>${title}</h2>
    <p><strong>${last ? text(last.value) : '–'}</strong> of ${text(allocated)} allocated</p>
    <svg class="chart" viewBox="0 0 100 100" preserveAspectRatio="none" role="img" aria-label="${title} over time">
      ${near && html`<line x1="0" x2="100" y1=${y(allocated)} y2=${y(allocated)} />`}
      ${last && html`<polygon points="${x(points[0])},100 ${line} 100,100" /><polyline points=${line} />`}
    </svg>
    <div class="axis"><small>${Math.round(span)} s ago</small><small>peak: ${text(peak)}</small><small>now</small></div>
  </section>`;
}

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
