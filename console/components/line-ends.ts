/**
 * Preserves line endings in the editor, which normalizes them all to LF by default. Here, only LF ends a line. A
 * preceding CR is part of the text but is hidden and never separated from its LF: the cursor skips it, and typed or
 * pasted text adopts the line ending at the insertion point.
 */
import {
  type ChangeSpec,
  EditorSelection,
  EditorState,
  type Extension,
  RangeSetBuilder,
  type Text,
  type Transaction,
} from '@codemirror/state';
import { Decoration, type DecorationSet, EditorView, ViewPlugin, type ViewUpdate } from '@codemirror/view';

/** Invisible characters shown as placeholders. Excludes tabs, emoji joiners and the `\r` of a CRLF. */
export const SPECIAL_CHARS = /(?![\t\r\u200c\u200d])[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]|\r(?!$)/gu;

export const lineEnds: Extension = [
  EditorState.lineSeparator.of('\n'),
  EditorState.transactionFilter.of((transaction) => {
    const inserted = transaction.docChanged && isInput(transaction) ? normalizeLineEndings(transaction) : [];
    if (inserted.length > 0) return [transaction, { changes: inserted, sequential: true }];
    const selection = adjustSelection(transaction.newSelection, transaction.newDoc);
    return selection === undefined ? transaction : [transaction, { selection, sequential: true }];
  }),
  hideCarriageReturns(),
];

export type LineEnd = 'lf' | 'crlf' | 'mixed';

/** Returns the line ending style, or undefined for single-line text. */
export function detectLineEnding(text: string): LineEnd | undefined {
  const [all, crlf] = [text.split('\n').length - 1, text.split('\r\n').length - 1];
  if (all === 0) return undefined;
  return crlf === 0 ? 'lf' : crlf === all ? 'crlf' : 'mixed';
}

/** Only user input is adjusted. Undo and server updates carry their own line endings. */
const isInput = (transaction: Transaction) => transaction.isUserEvent('input');

/** Adds or removes a `\r` at each typed or pasted line ending. */
function normalizeLineEndings(transaction: Transaction): ChangeSpec[] {
  const { newDoc, startState } = transaction;
  const fixes: ChangeSpec[] = [];
  transaction.changes.iterChanges((from, to, start, end) => {
    const isCrlf = endsWithCr(startState.doc, from);
    for (let line = newDoc.lineAt(start); line.to < end; line = newDoc.line(line.number + 1)) {
      const hasCr = line.to > start && line.text.endsWith('\r');
      if (isCrlf && !hasCr) fixes.push({ from: line.to, insert: '\r' });
      else if (!isCrlf && hasCr) fixes.push({ from: line.to - 1, to: line.to });
    }
    // Inserting a newline replaces the whitespace at the cursor, including the `\r`, so restore it.
    if (to > from && isInsideCrlf(startState.doc, to) && !isInsideCrlf(newDoc, end))
      fixes.push({ from: end, insert: '\r' });
  });
  return fixes;
}

/** Whether `at` is between `\r` and `\n`. */
function isInsideCrlf(doc: Text, at: number): boolean {
  return at > 0 && at < doc.length && doc.sliceString(at - 1, at + 1) === '\r\n';
}

/** Whether the line at `at` ends with CRLF. For the last line, checks the previous line instead. */
function endsWithCr(doc: Text, at: number): boolean {
  const { number } = doc.lineAt(at);
  const ended = number < doc.lines ? number : number - 1;
  return ended > 0 && doc.line(ended).text.endsWith('\r');
}

/** Moves selection endpoints out of the middle of a CRLF. Returns undefined if none had to move. */
function adjustSelection(selection: EditorSelection, doc: Text): EditorSelection | undefined {
  let moved = false;
  const adjust = (at: number) => {
    if (!isInsideCrlf(doc, at)) return at;
    moved = true;
    return at - 1;
  };
  const ranges = selection.ranges.map(({ anchor, head }) => EditorSelection.range(adjust(anchor), adjust(head)));
  return moved ? EditorSelection.create(ranges, selection.mainIndex) : undefined;
}

/** Hides the `\r` of each CRLF and makes the cursor step over both characters together. */
function hideCarriageReturns(): Extension {
  const hide = Decoration.replace({});
  const find = (view: EditorView) => {
    const [signs, pairs] = [new RangeSetBuilder<Decoration>(), new RangeSetBuilder<Decoration>()];
    for (const { from, to } of view.visibleRanges) {
      for (let line = view.state.doc.lineAt(from); ; line = view.state.doc.line(line.number + 1)) {
        if (line.number === view.state.doc.lines) break;
        if (line.text.endsWith('\r') && line.to > from) {
          signs.add(line.to - 1, line.to, hide);
          pairs.add(line.to - 1, line.to + 1, hide);
        }
        if (line.to >= to) break;
      }
    }
    return { signs: signs.finish(), pairs: pairs.finish() };
  };
  return ViewPlugin.fromClass(
    class {
      found: { signs: DecorationSet; pairs: DecorationSet };
      /** A click past the end of a line lands between the two characters, and would otherwise move to the next line. */
      isPointed = false;
      constructor(view: EditorView) {
        this.found = find(view);
      }
      update({ docChanged, viewportChanged, view }: ViewUpdate) {
        if (docChanged || viewportChanged) this.found = find(view);
      }
    },
    {
      decorations: ({ found }) => found.signs,
      eventObservers: {
        mousedown() {
          this.isPointed = true;
        },
        keydown() {
          this.isPointed = false;
        },
      },
      provide: (plugin) =>
        EditorView.atomicRanges.of((view) => {
          const { found, isPointed = false } = view.plugin(plugin) ?? {};
          return (isPointed ? found?.signs : found?.pairs) ?? Decoration.none;
        }),
    },
  );
}
