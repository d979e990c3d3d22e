/** Service detail pane: problems and suggested fixes, instances, and dependencies. */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { OVERRIDES_PREFIX } from '../../../model/services/override.ts';
import { blindSpots, isHealthUnknown } from '../../fleet/coverage.ts';
import { keysRead } from '../../fleet/keys-read.ts';
import { Lede } from '../../fleet/lede.tsx';
import { quorum } from '../../fleet/members.ts';
import { plain } from '../../fleet/phrase.ts';
import { problems } from '../../fleet/problems.ts';
import type { Service } from '../../fleet/services.ts';
import { explainUnknownServices } from '../../fleet/unknown.ts';
import { CopyAs } from '../../parts/copy-as.tsx';
import { Icon } from '../../parts/icon.tsx';
import { Wrong } from '../../parts/wrong.tsx';
import { address } from '../../routing/route.ts';
import { fromText, shown } from '../../store/bytes.ts';
import { rangeCommands } from '../../store/commands.ts';
import { overrideAuthors } from '../../store/override-authors.ts';
import { mayWrite } from '../../store/permissions.ts';
import { count, t } from '../../text/text.ts';
import { Decide, type Question } from './decide.tsx';
import { Happened } from './happened.tsx';
import { Instances } from './instances.tsx';
import { usePast } from './past.ts';
import { Reads } from './reads.tsx';
import { order, sentenceOf } from './unlike.ts';
import { UsedBy } from './used-by.tsx';

const NONE: readonly string[] = [];

export function ServicePane({ name, service }: { name: string; service: Service | undefined }): JSX.Element {
  const [question, ask] = useState<Question>();
  const [error, setError] = useState<unknown>();
  const keys = keysRead.value.get(name) ?? NONE;
  const past = usePast(name, service, keys);
  const instances = service?.instances ?? [];
  const onAsk = mayWrite(fromText(`${OVERRIDES_PREFIX}${name}/`)) ? ask : undefined;
  const isOff = quorum.value?.accepts === false;
  return (
    <section class="pad open" aria-label={name}>
      <a class="back" href={address('services')}>
        <Icon shape="back" />
        {t('Services')}
      </a>
      <State name={name} service={service} onAsk={isOff ? undefined : onAsk} />
      {error === undefined ? null : <Wrong what={t('Failed to update the instance.')} error={error} />}
      {instances.length === 0 ? null : (
        <section class="part">
          {isOff && onAsk !== undefined ? (
            <p class="warn">{t('Instances cannot be changed while the cluster has no quorum.')}</p>
          ) : null}
          <Instances {...{ instances, past, onAsk, isOff }} />
        </section>
      )}
      <div class="half">
        <UsedBy name={name} />
        <Reads past={past} />
      </div>
      <Happened name={name} past={past} />
      {service === undefined ? null : <About service={service} />}
      {question === undefined ? null : (
        <Decide {...{ name, question }} all={instances} onError={setError} onClose={() => ask(undefined)} />
      )}
    </section>
  );
}

interface StateProps {
  readonly name: string;
  readonly service: Service | undefined;
  readonly onAsk: ((question: Question) => void) | undefined;
}

/** Shows the service's problem, worded as on the overview, or a health summary if there is none. */
function State({ name, service, onAsk }: StateProps): JSX.Element {
  const problem = problems.value.find(({ kind, subject }) => kind === 'service' && subject === name);
  const instances = service?.instances ?? [];
  const isOut = instances.some(({ state }) => state === 'draining' || state === 'maintenance');
  const out = instances.filter(({ state }) => (state === 'draining' || state === 'maintenance') === isOut);
  const up = instances.filter(({ state }) => state === 'up').length;
  // Do not let a single click drain a fully healthy service.
  const button =
    onAsk === undefined || out.length < 2 || up === instances.length ? null : (
      <button type="button" class="btn" onClick={() => onAsk({ kind: isOut ? 'use' : 'stop', instances: out })}>
        {isOut ? t('Resume all…') : t('Drain all…')}
      </button>
    );
  const other = order.value.unlike.find((each) => each.service === service && each.kind !== 'single');
  const note = service !== undefined && isHealthUnknown.value ? blindSpots.value : '';
  if (problem !== undefined) {
    return (
      <Lede problem={problem} note={note} isOpen>
        {button}
      </Lede>
    );
  }
  return (
    <>
      <h1 class="title named">{name}</h1>
      <p class="say">
        {wellText(name, instances.length, up)}
        {other === undefined ? null : ` ${plain(sentenceOf(other, overrideAuthors.value))}${t('.')}`}
      </p>
      {note === '' ? null : <p class="warn">{note}</p>}
      {button === null ? null : <div class="acts">{button}</div>}
    </>
  );
}

function wellText(name: string, all: number, up: number): string {
  if (all === 0) return explainUnknownServices(name) ?? t('No instances are registered.');
  if (up < all)
    return t('{up} of {instances} available.', { up, instances: count(all, '{n} instance', '{n} instances') });
  return all === 1 ? t('The only instance is healthy.') : t('All {n} instances are healthy.', { n: all });
}

/** Attributes that already appear in the instance table. */
const COLUMNS = ['zone', 'weight'];
/** Maximum number of distinct values listed per attribute. */
const VALUES_MAX = 8;

function About({ service: { instances } }: { service: Service }): JSX.Element | null {
  const key = instances.find(({ keys }) => keys.length > 0)?.keys[0];
  if (key === undefined) return null;
  const first = fromText(key);
  const folder = first.slice(0, first.lastIndexOf('/') + 1);
  const attributes = new Map<string, Set<string>>();
  for (const { attrs } of instances) {
    for (const [name, value] of Object.entries(attrs)) {
      if (COLUMNS.includes(name)) continue;
      attributes.set(name, (attributes.get(name) ?? new Set()).add(value));
    }
  }
  return (
    <section class="part links">
      <dl class="facts wide">
        {[...attributes].map(([name, values]) => (
          <div key={name}>
            <dt>{name}</dt>
            <dd>{[...values].sort().slice(0, VALUES_MAX).join(t(', '))}</dd>
          </div>
        ))}
        <div>
          <dt>{t('Keys')}</dt>
          <dd class="mono">
            <a href={address('keys', first)}>{shown(folder)}</a>
          </dd>
        </div>
      </dl>
      <CopyAs commands={() => rangeCommands(folder)} />
    </section>
  );
}
