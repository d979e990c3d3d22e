/** Service detail pane: problems and suggested fixes, instances, and dependencies. */
import type { ServiceStatus } from '../../../model/fleet/service-status.ts';
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { isUnchecked } from '../../../model/fleet/instance-status.ts';
import { OVERRIDES_PREFIX } from '../../../model/services/override.ts';
import { CopyAs } from '../../components/copy-as.tsx';
import { Icon } from '../../components/icon.tsx';
import { coverageWarning, isHealthUnknown } from '../../fleet/coverage.ts';
import { keysRead } from '../../fleet/keys-read.ts';
import { quorum } from '../../fleet/members.ts';
import { toPlainText } from '../../fleet/phrase.ts';
import { ProblemBanner } from '../../fleet/problem-banner.tsx';
import { isStale } from '../../fleet/problem-summary.ts';
import { problems } from '../../fleet/problems.ts';
import { explainUnknownServices } from '../../fleet/unknown.ts';
import { buildHref } from '../../routing/route.ts';
import { fromText, toDisplayText } from '../../store/bytes.ts';
import { formatRangeCommands } from '../../store/commands.ts';
import { overrideAuthors } from '../../store/override-authors.ts';
import { mayWrite } from '../../store/permissions.ts';
import { pluralize, t } from '../../text/text.ts';
import { AnalysisNote } from './analysis-note.tsx';
import { Instances } from './instances.tsx';
import { KeysUsed } from './keys-used.tsx';
import { classifiedServices, describeOutlier } from './outliers.ts';
import { OverrideDialog, type OverrideRequest } from './override-dialog.tsx';
import { Routes } from './routes.tsx';
import { ServiceEvents } from './service-events.tsx';
import { useServiceHistory } from './service-history.ts';
import { UsedBy } from './used-by.tsx';

const NO_KEYS: readonly string[] = [];

export function ServicePane({ name, service }: { name: string; service: ServiceStatus | undefined }): JSX.Element {
  const [request, setRequest] = useState<OverrideRequest>();
  const keys = keysRead.value.get(name) ?? NO_KEYS;
  const past = useServiceHistory(name, service, keys);
  const instances = service?.instances ?? [];
  const onAsk = mayWrite(fromText(`${OVERRIDES_PREFIX}${name}/`)) ? setRequest : undefined;
  const isOff = quorum.value?.accepts === false;
  return (
    <section class="pad open" aria-label={name}>
      <a class="back" href={buildHref('services')}>
        <Icon shape="back" />
        {t('Services')}
      </a>
      <ServiceHealth name={name} service={service} onAsk={isOff ? undefined : onAsk} />
      <AnalysisNote service={name} />
      {instances.length === 0 ? null : (
        <section class="part">
          {isOff && onAsk !== undefined ? (
            <p class="warn">{t('Instances cannot be changed while the cluster has no quorum.')}</p>
          ) : null}
          <Instances {...{ instances, history: past, onAsk, isOff }} />
        </section>
      )}
      <Routes name={name} service={service} />
      <div class="half">
        <UsedBy name={name} />
        <KeysUsed history={past} />
      </div>
      <ServiceEvents key={name} name={name} />
      {service === undefined ? null : <ServiceAttributes service={service} />}
      {request === undefined ? null : (
        <OverrideDialog {...{ name, request: request }} instances={instances} onClose={() => setRequest(undefined)} />
      )}
    </section>
  );
}

interface ServiceHealthProps {
  readonly name: string;
  readonly service: ServiceStatus | undefined;
  readonly onAsk: ((question: OverrideRequest) => void) | undefined;
}

/** Shows the service's problem, worded as on the overview, or a health summary if there is none. */
function ServiceHealth({ name, service, onAsk }: ServiceHealthProps): JSX.Element {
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
  const outlier = classifiedServices.value.unlike.find((each) => each.service === service && each.kind !== 'single');
  const note = service !== undefined && isHealthUnknown.value ? coverageWarning.value : '';
  if (problem !== undefined) {
    return (
      <ProblemBanner problem={problem} note={note} isOpen>
        {button}
      </ProblemBanner>
    );
  }
  return (
    <>
      <h1 class="title named">{name}</h1>
      <p class="say">
        {describeAvailability(name, instances.length, up, instances.some(isUnchecked))}
        {outlier === undefined ? null : ` ${toPlainText(describeOutlier(outlier, overrideAuthors.value))}${t('.')}`}
      </p>
      {note === '' ? null : <p class="warn">{note}</p>}
      {button === null ? null : <div class="acts">{button}</div>}
    </>
  );
}

function describeAvailability(name: string, all: number, up: number, hasUnchecked: boolean): string {
  if (all === 0) return explainUnknownServices(name) ?? t('No instances are registered.');
  if (isStale.value) return `${t('Health is unknown')}${t('.')}`;
  if (up < all || hasUnchecked)
    return t('{up} of {instances} available.', { up, instances: pluralize(all, '{n} instance', '{n} instances') });
  return all === 1 ? t('The only instance is healthy.') : t('All {n} instances are healthy.', { n: all });
}

/** Attributes that already appear in the instance table. */
const COLUMNS = ['zone', 'weight'];
/** Maximum number of distinct values listed per attribute. */
const VALUES_MAX = 8;

function ServiceAttributes({ service: { instances } }: { service: ServiceStatus }): JSX.Element | null {
  const key = instances.find(({ keys }) => keys.length > 0)?.keys[0];
  if (key === undefined) return null;
  const first = fromText(key);
  const prefix = first.slice(0, first.lastIndexOf('/') + 1);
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
            <a href={buildHref('keys', first)}>{toDisplayText(prefix)}</a>
          </dd>
        </div>
      </dl>
      <CopyAs commands={() => formatRangeCommands(prefix)} />
    </section>
  );
}
