/** Instruments each `await` in test code so that a timed-out test can report where it is waiting (see pending.ts). */
import { relative } from 'node:path';
import MagicString from 'magic-string';
import { type Plugin, parseSync, Visitor } from 'vite';

const EXCERPT_MAX = 100;
/** Falls back to a no-op, because functions that tests send to a browser or a worker thread run without the tracker. */
const TRACK_EXPRESSION = '(globalThis.trackAwait ?? ((value) => value))';

export function trackAwaits(): Plugin {
  return {
    name: 'track-awaits',
    enforce: 'pre',
    transform(code, id) {
      const path = relative(process.cwd(), id);
      if (!/^test\/(?!support\/runner\/).*\.ts$/.test(path) || !code.includes('await ')) return null;
      const text = new MagicString(code);
      new Visitor({
        AwaitExpression({ start, end, argument }) {
          // Vitest recognizes dynamic imports by their syntax when hoisting, so leave them unchanged.
          if (argument.type === 'ImportExpression') return;
          const excerpt = code.slice(start, end).replace(/\s+/g, ' ').slice(0, EXCERPT_MAX);
          const location = `${path}:${code.slice(0, start).split('\n').length}: ${excerpt}`;
          text
            .appendRight(argument.start, `${TRACK_EXPRESSION}(`)
            .prependLeft(argument.end, `, ${JSON.stringify(location)})`);
        },
      }).visit(parseSync(id, code).program);
      return { code: text.toString(), map: text.generateMap({ hires: 'boundary' }) };
    },
  };
}
