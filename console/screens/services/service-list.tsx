/** The service list: outliers first, each with an explanation, followed by the remaining services in compact form. */
import type { ServiceStatus } from '../../../model/fleet/service-status.ts';
import { signal } from '@preact/signals';
import type { ComponentChildren, JSX } from 'preact';
import { useMemo } from 'preact/hooks';
import { isUnchecked } from '../../../model/fleet/instance-status.ts';
import { Icon } from '../../components/icon.tsx';
import { IncrementalList } from '../../components/incremental-list.tsx';
import { Ticks } from '../../components/ticks.tsx';
import { PhraseText } from '../../fleet/problem-banner.tsx';
import { isStale } from '../../fleet/problem-summary.ts';
import { countTicks, services } from '../../fleet/services.ts';
import { buildHref, route } from '../../routing/route.ts';
import { escapeInvisible, fromText } from '../../store/bytes.ts';
import { overrideAuthors } from '../../store/override-authors.ts';
import { formatNumber, pluralize, t } from '../../text/text.ts';
import { classifiedServices, describeOutlier, isHealthy, listCommonTraits, type Outlier } from './outliers.ts';
import { type ServiceMatch, searchServices } from './search.ts';
import { ViewSwitch } from './view-switch.tsx';

const searchQuery = signal('');
/** Number of rows, and of names in the compact columns, rendered per batch. */
const ROWS_PER_BATCH = 50;
const NAMES_PER_BATCH = 300;

export function ServiceList({ chosen: selected }: { chosen: string | undefined }): JSX.Element {
  const all = services.value;
  const node = route.value.query.get('node');
  return (
    <>
      <div class="top">
        <ViewSwitch current="services" />
        <input
          class="field"
          type="search"
          value={searchQuery.value}
          placeholder={t('Name, node, address, tag or route')}
          aria-label={t('Search services')}
          onInput={(event) => {
            searchQuery.value = event.currentTarget.value;
          }}
        />
      </div>
      {node === null && searchQuery.value.trim() === '' ? (
        <GroupedServices all={all} selected={selected} />
      ) : (
        <Results all={all} wanted={searchQuery.value} node={node} selected={selected} />
      )}
    </>
  );
}

interface ListProps {
  readonly all: readonly ServiceStatus[];
  readonly selected: string | undefined;
}

function GroupedServices({ all, selected }: ListProps): JSX.Element {
  const { unlike, alike } = classifiedServices.value;
  return (
    <>
      <Group
        title={t('Needs attention')}
        entries={unlike.filter((entry) => !isHealthy(entry))}
        {...{ all, selected }}
      />
      <Group title={t('Healthy, with differences')} entries={unlike.filter(isHealthy)} {...{ all, selected }} />
      <CompactGroup
        title={isStale.value ? t('Last seen healthy') : t('Healthy')}
        alike={alike.filter((service) => !hasUnchecked(service))}
        selected={selected}
      />
      <CompactGroup title={t('Unchecked')} alike={alike.filter(hasUnchecked)} selected={selected} />
    </>
  );
}

const hasUnchecked = ({ instances }: ServiceStatus): boolean => instances.some(isUnchecked);

function CompactGroup({
  title,
  alike,
  selected,
}: {
  title: string;
  alike: readonly ServiceStatus[];
  selected: string | undefined;
}): JSX.Element | null {
  if (alike.length === 0) return null;
  return (
    <section class="part">
      <h2>
        {title}{' '}
        <small>
          {[pluralize(alike.length, '{n} service', '{n} services'), ...listCommonTraits(alike)].join(t(', '))}
        </small>
      </h2>
      <IncrementalList
        all={alike}
        size={NAMES_PER_BATCH}
        renderChunk={(entries, at) => (
          <ul class="healthy" key={at}>
            {entries.map(({ name, instances }) => (
              <li key={name} class={name === selected ? 'on' : undefined}>
                <a
                  class="clip"
                  href={buildHref('services', fromText(name))}
                  aria-current={name === selected ? 'true' : undefined}
                  title={name}
                >
                  {name}
                </a>
                <span class={instances.some(isUnchecked) ? 'state' : 'state good'}>
                  {formatNumber(instances.length)}
                  <Icon shape="check" />
                </span>
              </li>
            ))}
          </ul>
        )}
      />
    </section>
  );
}

function Group({
  title,
  entries,
  all,
  selected,
}: ListProps & { title: string; entries: readonly Outlier[] }): JSX.Element | null {
  if (entries.length === 0) return null;
  return (
    <section class="part">
      <h2>
        {title} <small>{t('{n} of {all}', { n: entries.length, all: all.length })}</small>
      </h2>
      <IncrementalList
        all={entries}
        size={ROWS_PER_BATCH}
        renderChunk={(piece, at) => (
          <ul class="odd" key={at}>
            {piece.map((entry) => (
              <OutlierRow key={entry.service.name} entry={entry} isOpen={entry.service.name === selected} />
            ))}
          </ul>
        )}
      />
    </section>
  );
}

function OutlierRow({ entry, isOpen }: { entry: Outlier; isOpen: boolean }): JSX.Element {
  const isBroken = entry.kind === 'down' || entry.kind === 'gone' || entry.kind === 'weightless';
  return (
    <Row service={entry.service} isOpen={isOpen} isFailing={isBroken}>
      <PhraseText phrase={describeOutlier(entry, overrideAuthors.value)} />
    </Row>
  );
}

interface RowProps {
  readonly service: ServiceStatus;
  readonly isOpen: boolean;
  readonly isFailing?: boolean;
  readonly children: ComponentChildren;
}

function Row({ service, isOpen, isFailing = false, children }: RowProps): JSX.Element {
  const node = route.value.query.get('node');
  const { name } = service;
  const classes = [isOpen && 'on', isFailing && 'broken'].filter(Boolean).join(' ');
  return (
    <li class={classes || undefined}>
      <a
        class="clip"
        href={buildHref('services', fromText(name), node === null ? undefined : { node })}
        aria-current={isOpen ? 'true' : undefined}
        title={name}
      >
        {name}
      </a>
      <span>{children}</span>
      {service.total === 0 ? null : <Ticks {...countTicks(service)} />}
    </li>
  );
}

function Results({
  all,
  selected,
  wanted: text,
  node,
}: ListProps & { wanted: string; node: string | null }): JSX.Element {
  const found = useMemo(() => selectNode(searchServices(all, text), node), [all, text, node]);
  return (
    <section class="part">
      <h2>
        {node === null ? t('Results') : t('On node {name}', { name: escapeInvisible(node) })}{' '}
        <small>
          {t('{n} of {all}', { n: found.length, all: all.length })}{' '}
          {node === null ? null : <a href={buildHref('services', selected && fromText(selected))}>{t('Show all')}</a>}
        </small>
      </h2>
      {found.length === 0 ? <p class="soft">{t('No matching services.')}</p> : null}
      <IncrementalList
        all={found}
        size={ROWS_PER_BATCH}
        renderChunk={(entries, at) => (
          <ul class="odd" key={at}>
            {entries.map((entry) => (
              <Row key={entry.service.name} service={entry.service} isOpen={entry.service.name === selected}>
                <MatchSummary match={entry} />
              </Row>
            ))}
          </ul>
        )}
      />
    </section>
  );
}

/** Keeps the instances on exactly that node, unlike a search for its name. */
function selectNode(matches: readonly ServiceMatch[], node: string | null): readonly ServiceMatch[] {
  if (node === null) return matches;
  return matches.flatMap((match) => {
    const candidates = match.instances.length > 0 ? match.instances : match.service.instances;
    const instances = candidates.filter((instance) => instance.node === node);
    return instances.length === 0 ? [] : { ...match, instances };
  });
}

/** Shows the matching routes or instances, or the instance count if the service itself matched. */
function MatchSummary({ match: { service, instances, routes } }: { match: ServiceMatch }): JSX.Element {
  const [firstRoute] = routes;
  if (firstRoute !== undefined) {
    return (
      <>
        <span class="mono">{escapeInvisible(firstRoute)}</span>
        {routes.length === 1 ? null : ` ${t('and {n} more', { n: routes.length - 1 })}`}
      </>
    );
  }
  const [first] = instances;
  if (first === undefined) return <>{pluralize(service.instances.length, '{n} instance', '{n} instances')}</>;
  return (
    <>
      {first.node} <span class="mono">{first.address}</span>
      {instances.length === 1 ? null : ` ${t('and {n} more', { n: instances.length - 1 })}`}
    </>
  );
}
