// Numbers, amounts and times as text.

const numbers = [0, 1, 2].map(digits => new Intl.NumberFormat('en-US', { maximumFractionDigits: digits }));
export const number = n => numbers[n >= 100 ? 0 : n >= 10 ? 1 : 2].format(n);
export const count = (n, noun) => `${number(n)} ${noun}${n === 1 ? '' : 's'}`;
export const percent = x => x > 0 && x < 0.01 ? '<1%' : `${Math.round(x * 100)}%`;
export const ratio = (part, whole) => whole > 0 ? part / whole : 0;
export const sum = list => list.reduce((a, b) => a + b, 0);

export function bytes(n) {
  const power = Math.min(5, Math.floor(Math.log2(Math.max(1, n)) / 10));
  return `${number(n / 1024 ** power)} ${['B', 'KB', 'MB', 'GB', 'TB', 'PB'][power]}`;
}

const megabytes = n => n ? bytes(n * 2 ** 20) : '0';

// resources are in the order of the amounts that the master sends.
export const resources = [
  { index: 0, name: 'cpus', title: 'CPUs', text: number },
  { index: 1, name: 'mem', title: 'Memory', text: megabytes },
  { index: 2, name: 'disk', title: 'Disk', text: megabytes },
  { index: 3, name: 'gpus', title: 'GPUs', text: number },
];

export const amounts = ([cpus, mem, disk, gpus]) => [
  cpus && count(cpus, 'CPU'), mem && megabytes(mem), disk && `${megabytes(disk)} disk`, gpus && count(gpus, 'GPU'),
].filter(Boolean).join(' · ') || '–';

export function duration(ms) {
  const [unit, size] = [['d', 864e5], ['h', 36e5], ['min', 6e4], ['s', 1000]].find(([, size]) => ms >= size) ?? [];
  return unit ? `${Math.floor(ms / size)} ${unit}` : `${number(Math.max(0, ms))} ms`;
}

export const clock = at => new Date(at).toLocaleTimeString([], { hourCycle: 'h23' });

// words turns a name such as TASK_GONE_BY_OPERATOR into "gone by operator".
export const words = name => name.replace(/^(TASK|REASON)_/, '').replaceAll('_', ' ').toLowerCase();
export const capital = text => text.charAt(0).toUpperCase() + text.slice(1);

// commandLine joins a program's arguments, with quotes where they're needed.
export const commandLine = list => list?.map(word => /^[\w@%+=:,./-]+$/.test(word) ? word : JSON.stringify(word)).join(' ');
