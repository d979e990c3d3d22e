/** The detail pane for a key: its latest change, value and comparisons, with its history and readers alongside. */
import type { JSX } from 'preact';
import { useEffect, useMemo, useRef } from 'preact/hooks';
import { ErrorMessage } from '../../components/error-message.tsx';
import { Icon } from '../../components/icon.tsx';
import { route } from '../../routing/route.ts';
import { type Bytes, toDisplayText } from '../../store/bytes.ts';
import { t } from '../../text/text.ts';
import type { PendingWrite } from '../../writes/use-write.ts';
import { History } from './history.tsx';
import { KeyConsumers } from './key-consumers.tsx';
import { KeyMenu } from './key-menu.tsx';
import { LatestChange } from './latest-change.tsx';
import { OldVersion } from './old-version.tsx';
import { OpenKey } from './open-key.ts';
import { ReplaceDraftDialog } from './replace-draft.tsx';
import { buildKeyUrl, viewedRevision } from './tree-model.ts';
import { useDraftWrite } from './use-draft-write.ts';
import { Value } from './value.tsx';

export function KeyPane({ name }: { name: Bytes }): JSX.Element {
  const open = useMemo(() => new OpenKey(name), [name]);
  useEffect(() => open.start(), [open]);
  const revision = Number(route.value.query.get('rev') ?? viewedRevision.value ?? 0);
  const state = open.state.value;
  const write = useDraftWrite(open);
  return (
    <>
      <section class="pane value" aria-label={t('Key')}>
        <KeyHeader open={open} write={write} revision={revision} />
        {state === 'failed' ? <ErrorMessage what={t('Failed to load the key.')} error={open.error.value} /> : null}
        {state !== 'ready' ? null : revision > 0 ? (
          <OldVersion open={open} revision={revision} />
        ) : (
          <>
            <LatestChange open={open} />
            <Value open={open} write={write} key={open.key} />
          </>
        )}
        <ReplaceDraftDialog />
      </section>
      {state === 'ready' ? (
        <aside class="pane aside" aria-label={t('History')}>
          <History open={open} shown={revision} />
          <KeyConsumers name={open.key} />
        </aside>
      ) : null}
    </>
  );
}

/** Wraps only after a slash. */
function Path({ name }: { name: Bytes }): JSX.Element {
  const text = toDisplayText(name);
  const cut = text.lastIndexOf('/', text.length - 2) + 1;
  const parts = text.slice(0, cut).match(/[^/]*\//g) ?? [];
  return (
    <>
      {parts.length === 0 ? null : (
        <span class="soft">
          {parts.map((part, i) => (
            <>
              {part}
              <wbr key={i} />
            </>
          ))}
        </span>
      )}
      {text.slice(cut)}
    </>
  );
}

function KeyHeader({ open, write, revision }: { open: OpenKey; write: PendingWrite; revision: number }): JSX.Element {
  const title = useRef<HTMLHeadingElement>(null);
  useEffect(() => {
    // On a phone, the link that opened the key is now hidden, so it has lost focus.
    const { activeElement: active, body } = document;
    if (active === null || active === body || !active.checkVisibility()) title.current!.focus({ preventScroll: true });
  }, []);
  const text = toDisplayText(open.key);
  const directory = text.slice(0, text.lastIndexOf('/', text.length - 2));
  return (
    <header class="top">
      <a class="back" href={buildKeyUrl()}>
        <Icon shape="back" />
        {directory.slice(directory.lastIndexOf('/') + 1) || t('Keys')}
      </a>
      <h1 ref={title} class="path" tabIndex={-1} title={text}>
        <Path name={open.key} />
      </h1>
      {open.state.value === 'ready' ? <KeyMenu open={open} write={write} revision={revision} /> : null}
    </header>
  );
}
