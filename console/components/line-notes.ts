/** Per-line annotations at the right edge of the editor. They move with their lines until they are replaced. */
import { type Extension, RangeSet, StateEffect, StateField, type Text } from '@codemirror/state';
import { EditorView, GutterMarker, gutter, gutterLineClass } from '@codemirror/view';

export interface LineNote {
  /** If empty, the line is marked but has no label. */
  readonly text: string;
  /** `new`: written by the latest change. `mine`: not saved yet. */
  readonly kind: 'new' | 'mine' | 'old';
}

export type Notes = readonly (LineNote | undefined)[];

export const setNotes = StateEffect.define<Notes>();

class NoteMarker extends GutterMarker {
  readonly note: LineNote;

  constructor(note: LineNote) {
    super();
    this.note = note;
  }

  override eq(other: NoteMarker): boolean {
    return other.note.text === this.note.text && other.note.kind === this.note.kind;
  }

  override toDOM(): Node {
    return document.createTextNode(this.note.text);
  }
}

class LineClass extends GutterMarker {
  override elementClass: string;

  constructor(name: string) {
    super();
    this.elementClass = name;
  }
}

const CLASSES = { new: new LineClass('new'), mine: new LineClass('mine') };

interface Marks {
  readonly notes: RangeSet<GutterMarker>;
  readonly lines: RangeSet<GutterMarker>;
}

function buildMarks(notes: Notes, doc: Text): Marks {
  const found = notes.slice(0, doc.lines).flatMap((note, i) => (note === undefined ? [] : [{ note, i }]));
  const at = (i: number) => doc.line(i + 1).from;
  return {
    notes: RangeSet.of(found.flatMap(({ note, i }) => (note.text === '' ? [] : [new NoteMarker(note).range(at(i))]))),
    lines: RangeSet.of(found.flatMap(({ note, i }) => (note.kind === 'old' ? [] : [CLASSES[note.kind].range(at(i))]))),
  };
}

const notesField = StateField.define<Marks>({
  create: () => ({ notes: RangeSet.empty, lines: RangeSet.empty }),
  update(marks, { changes, effects, docChanged, state }) {
    for (const effect of effects) if (effect.is(setNotes)) return buildMarks(effect.value, state.doc);
    return docChanged ? { notes: marks.notes.map(changes), lines: marks.lines.map(changes) } : marks;
  },
  provide: (own) => gutterLineClass.from(own, ({ lines }) => lines),
});

export const lineNotes: Extension = [
  notesField,
  gutter({ class: 'cm-notes', side: 'after', markers: ({ state }) => state.field(notesField).notes }),
  EditorView.theme({
    '.cm-gutters-after': { background: 'transparent' },
    '.cm-notes .cm-gutterElement': {
      padding: '0 var(--s4) 0 var(--s5)',
      fontFamily: 'var(--sans)',
      textAlign: 'right',
      whiteSpace: 'nowrap',
    },
    '.cm-notes .mine': { color: 'var(--act)', fontWeight: '560' },
    '.cm-lineNumbers .new': { boxShadow: 'inset 3px 0 var(--ink-soft)' },
    '.cm-lineNumbers .mine': { boxShadow: 'inset 3px 0 var(--act)' },
    '@media (max-width: 820px)': { '.cm-notes': { display: 'none !important' } },
  }),
];
