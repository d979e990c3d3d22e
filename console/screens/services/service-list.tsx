/** The service list: outliers first, each with an explanation, followed by the remaining services in compact form. */
import { signal } from '@preact/signals';
import type { ComponentChildren, JSX } from 'preact';
import { useLayoutEffect, useMemo } from 'preact/hooks';
import { Said } from '../../fleet/lede.tsx';
import { countTicks, type Service, services } from '../../fleet/services.ts';
import { Growing } from '../../parts/growing.tsx';
import { Icon } from '../../parts/icon.tsx';
import { Ticks } from '../../parts/ticks.tsx';
import { address, route } from '../../routing/route.ts';
import { fromText } from '../../store/bytes.ts';
import { overrideAuthors } from '../../store/override-authors.ts';
import { count, number, t } from '../../text/text.ts';
import { type Found, find } from './find.ts';
import { commonOf, isHealthy, order, sentenceOf, type Unlike } from './unlike.ts';

const wanted = signal('');
/** Number of rows, and of names in the compact columns, rendered per batch. */
const ROWS = 50;
const NAMES = 300;

export function ServiceList({ chosen }: { chosen: string | undefined }): JSX.Element {
  const all = services.value;
  const linked = route.value.query.get('find');
  useLayoutEffect(() => {
    if (linked !== null) wanted.value = linked;
  }, [linked]);
  return (
    <>
      <div class="top">
        <h1 class="title">{t('Services')}</h1>
        <input
          class="field"
          type="search"
          value={wanted.value}
          placeholder={t('Name, node, address or tag')}
          aria-label={t('Search services')}
          onInput={(event) => {
            wanted.value = event.currentTarget.value;
          }}
        />
      </div>
      {wanted.value.trim() === '' ? (
        <Sorted all={all} chosen={chosen} />
      ) : (
        <Results all={all} wanted={wanted.value} chosen={chosen} />
      )}
    </>
  );
}

interface ListProps {
  readonly all: readonly Service[];
  readonly chosen: string | undefined;
}

function Sorted({ all, chosen }: ListProps): JSX.Element {
  const { unlike, alike } = order.value;
  return (
    <>
      <Group title={t('Needs attention')} entries={unlike.filter((entry) => !isHealthy(entry))} {...{ all, chosen }} />
      <Group title={t('Healthy, with differences')} entries={unlike.filter(isHealthy)} {...{ all, chosen }} />
      {alike.length === 0 ? null : (
        <section class="part">
          <h2>
            {t('Healthy')}{' '}
            <small>{[count(alike.length, '{n} service', '{n} services'), ...commonOf(alike)].join(t(', '))}</small>
          </h2>
          <Growing
            all={alike}
            size={NAMES}
            piece={(entries, at) => (
              <ul class="healthy" key={at}>
                {entries.map(({ name, instances }) => (
                  <li key={name} class={name === chosen ? 'on' : undefined}>
                    <a
                      class="clip"
                      href={address('services', fromText(name))}
                      aria-current={name === chosen ? 'true' : undefined}
                      title={name}
                    >
                      {name}
                    </a>
                    <span class="state good">
                      {number(instances.length)}
                      <Icon shape="check" />
                    </span>
                  </li>
                ))}
              </ul>
            )}
          />
        </section>
      )}
    </>
  );
}

function Group({
  title,
  entries,
  all,
  chosen,
}: ListProps & { title: string; entries: readonly Unlike[] }): JSX.Element | null {
  if (entries.length === 0) return null;
  return (
    <section class="part">
      <h2>
        {title} <small>{t('{n} of {all}', { n: entries.length, all: all.length })}</small>
      </h2>
      <Growing
        all={entries}
        size={ROWS}
        piece={(piece, at) => (
          <ul class="odd" key={at}>
            {piece.map((entry) => (
              <UnlikeRow key={entry.service.name} entry={entry} isOpen={entry.service.name === chosen} />
            ))}
          </ul>
        )}
      />
    </section>
  );
}

function UnlikeRow({ entry, isOpen }: { entry: Unlike; isOpen: boolean }): JSX.Element {
  const isBroken = entry.kind === 'down' || entry.kind === 'gone' || entry.kind === 'weightless';
  return (
    <Row service={entry.service} isOpen={isOpen} isBroken={isBroken}>
      <Said phrase={sentenceOf(entry, overrideAuthors.value)} />
    </Row>
  );
}

interface RowProps {
  readonly service: Service;
  readonly isOpen: boolean;
  readonly isBroken?: boolean;
  readonly children: ComponentChildren;
}

function Row({ service, isOpen, isBroken = false, children }: RowProps): JSX.Element {
  const { name } = service;
  const classes = [isOpen && 'on', isBroken && 'broken'].filter(Boolean).join(' ');
  return (
    <li class={classes || undefined}>
      <a
        class="clip"
        href={address('services', fromText(name))}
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

function Results({ all, chosen, wanted: text }: ListProps & { wanted: string }): JSX.Element {
  const found = useMemo(() => find(all, text), [all, text]);
  return (
    <section class="part">
      <h2>
        {t('Results')} <small>{t('{n} of {all}', { n: found.length, all: all.length })}</small>
      </h2>
      {found.length === 0 ? <p class="soft">{t('No matching services.')}</p> : null}
      <Growing
        all={found}
        size={ROWS}
        piece={(entries, at) => (
          <ul class="odd" key={at}>
            {entries.map((entry) => (
              <Row key={entry.service.name} service={entry.service} isOpen={entry.service.name === chosen}>
                <Where found={entry} />
              </Row>
            ))}
          </ul>
        )}
      />
    </section>
  );
}

/** Shows the matching instances, or the instance count if the service itself matched. */
function Where({ found: { service, instances } }: { found: Found }): JSX.Element {
  const [first] = instances;
  if (first === undefined) return <>{count(service.instances.length, '{n} instance', '{n} instances')}</>;
  return (
    <>
      {first.node} <span class="mono">{first.address}</span>
      {instances.length === 1 ? null : ` ${t('and {n} more', { n: instances.length - 1 })}`}
    </>
  );
}
