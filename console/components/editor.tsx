/**
 * The text editor. It lives in a shadow root, where CodeMirror can add its styles without `<style>` elements, which the
 * page's Content Security Policy forbids.
 */
import { defaultKeymap, history, historyKeymap } from '@codemirror/commands';
import { json } from '@codemirror/lang-json';
import { yaml } from '@codemirror/lang-yaml';
import { bracketMatching, HighlightStyle, StreamLanguage, syntaxHighlighting } from '@codemirror/language';
import { nginx } from '@codemirror/legacy-modes/mode/nginx';
import { properties } from '@codemirror/legacy-modes/mode/properties';
import { toml } from '@codemirror/legacy-modes/mode/toml';
import { xml } from '@codemirror/legacy-modes/mode/xml';
import { Annotation, Compartment, EditorState, type Extension, Transaction } from '@codemirror/state';
import { EditorView, highlightSpecialChars, keymap, lineNumbers } from '@codemirror/view';
import { tags } from '@lezer/highlight';
import type { JSX, RefObject } from 'preact';
import { useEffect, useImperativeHandle, useLayoutEffect, useRef } from 'preact/hooks';
import { lineEnds, SPECIAL_CHARS } from './line-ends.ts';
import { lineNotes, type Notes, setNotes } from './line-notes.ts';
import './editor.css';

/**
 * Length at which change notifications are debounced. The page diffs the entire text against the stored value, which is
 * too slow to do on every keystroke.
 */
const DEBOUNCE_THRESHOLD = 50_000;
const DEBOUNCE_MS = 250;

/** Marks changes that the user did not type. */
const ExternalChange = Annotation.define<boolean>();

const LANGUAGES: Readonly<Record<string, () => Extension>> = {
  json: () => json(),
  yaml: () => yaml(),
  toml: () => StreamLanguage.define(toml),
  properties: () => StreamLanguage.define(properties),
  xml: () => StreamLanguage.define(xml),
  nginx: () => StreamLanguage.define(nginx),
};

const highlightStyle = HighlightStyle.define([
  { tag: [tags.propertyName, tags.keyword, tags.tagName, tags.definition(tags.propertyName)], color: 'var(--act)' },
  { tag: [tags.string, tags.attributeValue], color: 'var(--add)' },
  { tag: [tags.number, tags.bool, tags.null, tags.atom], color: 'var(--literal)' },
  { tag: [tags.comment, tags.meta], color: 'var(--ink-soft)' },
]);

const theme = EditorView.theme({
  '&': { height: '100%', color: 'var(--ink)', fontSize: 'var(--t1)' },
  '&.cm-focused': { outline: 'none' },
  '.cm-scroller': { fontFamily: 'var(--mono)', lineHeight: '20px' },
  '.cm-content': { padding: 'var(--s2) 0', caretColor: 'var(--ink)' },
  '.cm-line': { padding: '0 var(--s4) 0 var(--s3)' },
  '.cm-gutters': { color: 'var(--ink-soft)', background: 'var(--paper-sunk)', border: 'none' },
  '.cm-lineNumbers .cm-gutterElement': { minWidth: '40px', padding: '0 var(--s2) 0 0' },
  '&.cm-focused .cm-matchingBracket': { background: 'var(--act-wash)' },
  '.cm-specialChar': { color: 'var(--bad)' },
});

export interface EditorControl {
  focus(): void;
  /** Reports any typing that is still being debounced. */
  flush(): void;
}

export interface EditorProps {
  readonly text: string;
  readonly format: string;
  readonly label: string;
  readonly readOnly: boolean;
  /** Until there is a draft, changes are reported at once, so that the draft is based on the text that was edited. */
  readonly hasDraft?: boolean;
  readonly notes?: Notes;
  readonly control?: RefObject<EditorControl | null>;
  readonly onChange?: (text: string) => void;
  /** Ctrl+S or Cmd+S. */
  readonly onSave?: () => void;
  readonly onLeave?: () => void;
}

export function Editor(props: EditorProps): JSX.Element {
  const host = useRef<HTMLDivElement>(null);
  const view = useRef<EditorView>(null);
  const settings = useRef(new Compartment());
  /** Set while typing has not been reported yet. */
  const timer = useRef<ReturnType<typeof setTimeout>>(undefined);
  const latest = useRef(props);
  latest.current = props;
  const { text, format, label, readOnly, notes } = props;

  const flushChange = () => {
    if (timer.current === undefined) return;
    clearTimeout(timer.current);
    timer.current = undefined;
    latest.current.onChange?.(view.current!.state.doc.toString());
  };

  useImperativeHandle(props.control ?? null, () => ({ focus: () => view.current?.focus(), flush: flushChange }), []);

  const extensions = (): Extension => [
    LANGUAGES[format]?.() ?? [],
    EditorState.readOnly.of(readOnly),
    EditorView.contentAttributes.of({ 'aria-label': label }),
  ];

  useLayoutEffect(() => {
    const root = host.current!.shadowRoot ?? host.current!.attachShadow({ mode: 'open', delegatesFocus: true });
    const createCommand = (handler: 'onSave' | 'onLeave') => () => {
      flushChange();
      latest.current[handler]?.();
      return true;
    };
    const editor = new EditorView({
      parent: root,
      root,
      state: EditorState.create({
        doc: text,
        extensions: [
          lineNumbers(),
          history(),
          highlightSpecialChars({ specialChars: SPECIAL_CHARS }),
          bracketMatching(),
          EditorView.lineWrapping,
          lineEnds,
          lineNotes,
          syntaxHighlighting(highlightStyle),
          theme,
          settings.current.of(extensions()),
          keymap.of([
            { key: 'Mod-s', run: createCommand('onSave'), preventDefault: true },
            { key: 'Escape', run: createCommand('onLeave') },
            ...defaultKeymap,
            ...historyKeymap,
          ]),
          EditorView.updateListener.of((update) => {
            if (!update.docChanged || update.transactions.some((one) => one.annotation(ExternalChange) === true))
              return;
            clearTimeout(timer.current);
            timer.current = setTimeout(flushChange, DEBOUNCE_MS);
            if (update.state.doc.length < DEBOUNCE_THRESHOLD || latest.current.hasDraft !== true) flushChange();
          }),
          EditorView.domEventHandlers({ blur: flushChange }),
        ],
      }),
    });
    view.current = editor;
    // Use the capture phase so that pending edits are flushed before drafts are saved.
    for (const eventName of ['beforeunload', 'pagehide']) addEventListener(eventName, flushChange, true);
    return () => {
      for (const eventName of ['beforeunload', 'pagehide']) removeEventListener(eventName, flushChange, true);
      flushChange();
      editor.destroy();
    };
  }, []);

  useEffect(() => {
    view.current!.dispatch({ effects: settings.current.reconfigure(extensions()) });
  }, [format, label, readOnly]);

  // Must run before the next keystroke, which a later update would overwrite.
  useLayoutEffect(() => {
    const editor = view.current!;
    const before = editor.state.doc.toString();
    if (before === text || timer.current !== undefined) return;
    editor.dispatch({
      changes: { from: 0, to: before.length, insert: text },
      annotations: [ExternalChange.of(true), Transaction.addToHistory.of(false)],
    });
  }, [text]);

  useEffect(() => {
    if (notes !== undefined) view.current!.dispatch({ effects: setNotes.of(notes) });
  }, [notes]);

  return <div ref={host} class="editor" />;
}
