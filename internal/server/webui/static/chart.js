// A chart of what a task or a job uses.
import { html } from './html.js';

export const maxSamples = 300;

export function Chart({ title, points, allocated, text }) {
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
