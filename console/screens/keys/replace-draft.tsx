/** Opens a prepared draft in the editor, and asks before it replaces unsaved text. */
import { signal } from '@preact/signals';
import type { JSX } from 'preact';
import { useEffect } from 'preact/hooks';
import { Confirm } from '../../components/confirm.tsx';
import { buildHref, navigate } from '../../routing/route.ts';
import { type Bytes, toDisplayText } from '../../store/bytes.ts';
import { drafts, type EditorDraft, setDraft } from '../../store/drafts.ts';
import { t } from '../../text/text.ts';

const pending = signal<{ readonly key: Bytes; readonly draft: EditorDraft } | undefined>(undefined);

export function openDraft(key: Bytes, draft: EditorDraft): void {
  if ((drafts.value.get(key) ?? draft).text === draft.text) replaceDraft(key, draft);
  else pending.value = { key, draft };
}

function replaceDraft(key: Bytes, draft: EditorDraft): void {
  setDraft(key, { ...draft, audience: drafts.value.get(key)?.audience });
  navigate(buildHref('keys', key));
}

function dismiss(): void {
  pending.value = undefined;
}

export function ReplaceDraftDialog(): JSX.Element | null {
  useEffect(() => dismiss, []);
  if (pending.value === undefined) return null;
  const { key, draft } = pending.value;
  return (
    <Confirm
      title={t('Replace your unsaved draft?')}
      button={t('Replace draft')}
      onConfirm={() => replaceDraft(key, draft)}
      onClose={dismiss}
    >
      <p class="mono named">{toDisplayText(key)}</p>
    </Confirm>
  );
}
