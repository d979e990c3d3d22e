/** Asks before a release is published, with all that changes. */
import type { JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import type { ReleaseRecord } from '../../../model/releases/release.ts';
import { drifted, valuesByKey } from '../../../model/releases/released-values.ts';
import { textIn } from '../../parts/field-of.ts';
import { FormDialog } from '../../parts/form-dialog.tsx';
import { Wrong } from '../../parts/wrong.tsx';
import { ONLY_ROSTERCTL, publishCommands } from '../../releases/commands.ts';
import {
  type Edits,
  endTrial,
  presentIn,
  publish,
  readRecord,
  readSituation,
  type Situation,
  wayBack,
} from '../../releases/publish.ts';
import { type Bytes, shown } from '../../store/bytes.ts';
import { t } from '../../text/text.ts';
import { Differences } from './differences.tsx';

/** Characters, so that the reason has no more bytes than the store takes. */
export const WHY_MAX = 170;

export type Question =
  /** Of the release on trial. */
  | { readonly kind: 'everyone' | 'end'; readonly release: number }
  | { readonly kind: 'back'; readonly release: number }
  /** Makes a release of the keys as they are. */
  | { readonly kind: 'record' };

export interface AskProps {
  readonly prefix: Bytes;
  readonly question: Question;
  readonly onClose: () => void;
}

interface Found {
  readonly situation: Situation;
  /** The release that is asked about. */
  readonly target: ReleaseRecord | undefined;
}

const read = async (prefix: Bytes, question: Question): Promise<Found> => {
  const target = 'release' in question ? readRecord(prefix, question.release) : undefined;
  return { situation: await readSituation(prefix), target: await target };
};

export function Ask({ prefix, question, onClose }: AskProps): JSX.Element {
  const [found, setFound] = useState<Found>();
  const [error, setError] = useState<unknown>();
  useEffect(() => void read(prefix, question).then(setFound, setError), []);
  const { kind } = question;
  const release = 'release' in question ? question.release : 0;
  const titles = {
    everyone: t('Give release {n} to everyone?', { n: release }),
    end: t('End the trial of release {n}?', { n: release }),
    back: t('Go back to release {n}?', { n: release }),
    record: t('Make a release of the keys as they are?'),
  };
  const buttons = {
    everyone: t('Give it to everyone'),
    end: t('End the trial'),
    back: t('Go back'),
    record: t('Publish'),
  };
  const stays = found?.situation.configuration.record?.release ?? 0;
  return (
    <FormDialog
      title={titles[kind]}
      button={buttons[kind]}
      waits={found === undefined}
      languages={ONLY_ROSTERCTL}
      commands={(form) => {
        const place = kind === 'record' ? undefined : kind === 'end' ? stays : release;
        return publishCommands(prefix, place, textIn(form, 'why'), form.get('force') === 'on');
      }}
      onSubmit={(form) => run(found!, question, form)}
      onClose={onClose}
    >
      {error === undefined ? null : <Wrong what={t('The release could not be read.')} error={error} />}
      {kind === 'end' ? <p>{t('Everyone goes on with release {n}.', { n: stays })}</p> : null}
      {found === undefined || kind === 'end' ? null : <Changed found={found} question={question} prefix={prefix} />}
      {kind === 'back' || kind === 'record' ? (
        <label>
          {t('Why?')}
          <input class="field" name="why" maxLength={WHY_MAX} required={kind === 'record'} placeholder=" " />
        </label>
      ) : null}
    </FormDialog>
  );
}

interface ChangedProps extends Pick<AskProps, 'prefix' | 'question'> {
  readonly found: Found;
}

function Changed({ found: { situation, target }, question, prefix }: ChangedProps): JSX.Element {
  const present = presentIn(situation);
  if (target === undefined) {
    const released = situation.current === undefined ? new Map() : valuesByKey(situation.current, prefix);
    const keys = drifted(released, present, (a, b) => a === b);
    return <Differences before={released} after={present} prefix={prefix} keys={keys} />;
  }
  const { changes, conflicts } = wayBack(situation, target, false);
  const isForced = question.kind === 'back' && conflicts.length > 0;
  const keys = isForced ? wayBack(situation, target, true).changes : changes;
  return (
    <>
      <Differences before={present} after={valuesByKey(target, prefix)} prefix={prefix} keys={keys} />
      {!isForced ? null : (
        <label class="tick">
          <input type="checkbox" name="force" required />
          {t('Also take back what was changed without a release: {keys}', {
            keys: keys
              .filter((key) => !changes.includes(key))
              .map((key) => shown(key.slice(prefix.length)))
              .join(', '),
          })}
        </label>
      )}
    </>
  );
}

async function run({ situation, target }: Found, question: Question, form: FormData): Promise<void> {
  const why = textIn(form, 'why');
  const { kind } = question;
  if (kind === 'everyone' || kind === 'end') await endTrial(situation, target!, kind === 'everyone');
  else if (kind === 'record') await publish(situation, new Map(), { message: why });
  else {
    const wanted = valuesByKey(target!, situation.configuration.prefix);
    const { changes } = wayBack(situation, target!, form.get('force') === 'on');
    const edits: Edits = new Map(changes.map((key) => [key, wanted.get(key)]));
    await publish(situation, edits, { message: why, again: question.release }, { target: target! });
  }
}
