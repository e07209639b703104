// Templates. What is put into a template is always text, never markup.
import htm from './lib/htm.js';
import { h } from './lib/preact.js';

export const html = htm.bind(h);
export { createContext, render } from './lib/preact.js';
export { useContext, useEffect, useErrorBoundary, useLayoutEffect, useMemo, useRef, useState } from './lib/hooks.js';
