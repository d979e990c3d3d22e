import { history, insertNewlineAndIndent, undo } from '@codemirror/commands';
import { EditorState, type StateCommand, type Transaction } from '@codemirror/state';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { detectLineEnding, lineEnds } from '../../console/components/line-ends.ts';

/** Simulates a user editing text in the editor. */
class TestEditor {
  state: EditorState;

  constructor(text: string, cursor = 0) {
    this.state = EditorState.create({ doc: text, extensions: [lineEnds, history()] });
    this.state = this.state.update({ selection: { anchor: cursor } }).state;
  }

  get text(): string {
    return this.state.doc.toString();
  }

  get at(): number {
    return this.state.selection.main.head;
  }

  type(text: string, userEvent = 'input.type'): this {
    this.state = this.state.update(this.state.replaceSelection(this.state.toText(text)), { userEvent }).state;
    return this;
  }

  run(command: StateCommand): this {
    const dispatch = (transaction: Transaction) => {
      this.state = transaction.state;
    };
    command({ state: this.state, dispatch });
    return this;
  }
}

const texts = fc
  .array(fc.constantFrom('a', 'bc', '\r\n', '\n', '\r', '\t', '\u{feff}', 'é', '😀'))
  .map((all) => all.join(''));

describe('the editor', () => {
  it('preserves every byte of any text and changes only what is typed', async () => {
    await fc.assert(
      fc.property(texts, fc.nat(), (text, position) => {
        const editor = new TestEditor(text, position % (text.length + 1));
        expect(editor.text).toBe(text);
        const { at } = editor;
        expect(editor.type('X').text).toBe(`${text.slice(0, at)}X${text.slice(at)}`);
        expect(editor.run(undo).text).toBe(text);
      }),
    );
  });

  it('never places the cursor between CR and LF', () => {
    expect(new TestEditor('a\r\nb', 2).at).toBe(1);
    expect(new TestEditor('a\r\nb', 2).type('X').text).toBe('aX\r\nb');
    expect(new TestEditor('a\r', 2).type('X').text).toBe('a\rX');
  });

  it.each([
    ['a\r\nb\r\n', 1, 'a\r\n\r\nb\r\n'],
    ['a \r\n', 1, 'a\r\n\r\n'],
    ['a\r\nb', 4, 'a\r\nb\r\n'],
    ['a\nb\n', 1, 'a\n\nb\n'],
    ['a\r\nb\nc', 4, 'a\r\nb\n\nc'],
    ['a', 1, 'a\n'],
  ])('matches the surrounding line endings when inserting a line in %j at %i', (text, cursor, expected) => {
    const editor = new TestEditor(text, cursor).run(insertNewlineAndIndent);
    expect(editor.text).toBe(expected);
    expect(editor.text.slice(editor.at - 1, editor.at)).toBe('\n');
    expect(editor.run(undo).text).toBe(text);
  });

  it('converts pasted text to the surrounding line endings', () => {
    expect(new TestEditor('a\nb', 1).type('1\r\n2\r\n', 'input.paste').text).toBe('a1\n2\n\nb');
    expect(new TestEditor('a\r\nb', 1).type('1\n2\r\n3', 'input.paste').text).toBe('a1\r\n2\r\n3\r\nb');
  });
});

it('detects the line ending style of a string', () => {
  expect(['a', 'a\n', 'a\r\nb\r\n', 'a\r\nb\n', 'a\rb'].map(detectLineEnding)).toEqual([
    undefined,
    'lf',
    'crlf',
    'mixed',
    undefined,
  ]);
});
