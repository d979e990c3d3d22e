/** Dialog for draining, resuming, or reweighting instances. Prompts for a reason, which is recorded in the history. */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { shell } from '../../../core/util/shell-words.ts';
import { findSurvivor, listAbandonedRoutes, removesLastServing } from '../../../model/fleet/capacity.ts';
import { OVERRIDE_WEIGHT_MAX, type Override, type OverrideState } from '../../../model/services/override.ts';
import { Confirm } from '../../components/confirm.tsx';
import type { FleetInstance } from '../../fleet/services.ts';
import {
  applyOverrideSteps,
  formatOverrideCommands,
  planDrainRecord,
  planOverride,
} from '../../store/override-steps.ts';
import { t } from '../../text/text.ts';

export interface OverrideRequest {
  readonly kind: 'stop' | 'use' | 'weight';
  /** For `stop`, the option that is initially selected. */
  readonly state?: OverrideState;
  /** The affected instances, all from the same service. */
  readonly instances: readonly FleetInstance[];
}

export interface OverrideDialogProps {
  /** Service name. */
  readonly name: string;
  readonly request: OverrideRequest;
  /** All instances of the service. */
  readonly instances: readonly FleetInstance[];
  readonly onError: (error: unknown) => void;
  readonly onClose: () => void;
}

/** Returns the node name, falling back to the address and then the ID. */
export const getInstanceLabel = ({ node, address, id }: FleetInstance): string => node ?? address ?? id;

export function OverrideDialog({ name, request, instances: all, onError, onClose }: OverrideDialogProps): JSX.Element {
  const { kind, instances } = request;
  const [decision, setDecision] = useState(request.state ?? 'draining');
  const [weight, setWeight] = useState(String(instances[0]!.override.weight ?? instances[0]!.weight ?? 1));
  const [reason, setReason] = useState('');
  const buildOverride = (): Override => {
    if (kind === 'weight') return { weight: weight.trim() === '' ? undefined : Number(weight) };
    return { state: kind === 'use' ? undefined : decision };
  };
  const stopsTraffic = kind === 'stop' || buildOverride().weight === 0;
  const isLast = stopsTraffic && removesLastServing(all, instances);
  const abandoned = stopsTraffic && !isLast ? listAbandonedRoutes(all, instances) : [];
  const causesOutage = isLast || abandoned.length > 0;
  // Maintenance is a deliberate outage. For anything else, typing the name stands in for `--force`.
  const isGuarded = stopsTraffic && buildOverride().state !== 'maintenance';
  const drainedNode = instances.find(({ drainedNodes }) => drainedNodes)?.drainedNodes?.[0];
  // Like `service drain --all`, a drain of several instances outlasts their containers.
  const container = instances.length === 1 ? instances[0]!.instance?.container : undefined;
  const planSteps = () =>
    instances.map(({ id }) => [
      planOverride(`${name}/${id}`, buildOverride()),
      ...planDrainRecord(`${name}/${id}`, buildOverride(), container),
    ]);
  const endsWithContainer = buildOverride().state === 'draining' && planSteps()[0]!.length > 1;
  const run = async () => {
    const survivor = isGuarded ? findSurvivor(all, instances) : undefined;
    const relied = survivor && planOverride(`${name}/${survivor.id}`, {});
    for (const steps of planSteps()) await applyOverrideSteps(steps, reason.trim(), relied);
  };
  return (
    <Confirm
      {...getDialogLabels(request, name, decision)}
      harmless={kind !== 'stop' && !causesOutage}
      {...(causesOutage && isGuarded && { typed: name })}
      commands={() => {
        const commands = planSteps()
          .flat()
          .map((step) => formatOverrideCommands(step, reason.trim()));
        const join = (pick: 'rosterctl' | 'curl' | 'TypeScript') => commands.map((each) => each[pick]).join('\n');
        return { rosterctl: join('rosterctl'), curl: join('curl'), TypeScript: join('TypeScript') };
      }}
      onConfirm={() => void run().then(() => onError(undefined), onError)}
      onClose={onClose}
    >
      {kind === 'stop' ? <StopModePicker decision={decision} onChoose={setDecision} /> : null}
      {endsWithContainer ? (
        <p class="soft named">{t('The drain also ends when a new container replaces this one.')}</p>
      ) : null}
      {kind === 'use' ? (
        <p class="soft named">
          {drainedNode === undefined
            ? t('A resumed instance receives traffic as soon as it is healthy.')
            : t('The node stays drained until you run rosterctl node resume {name}.', {
                name: shell`${[drainedNode]}`,
              })}
        </p>
      ) : null}
      {kind === 'weight' ? (
        <label class="typed">
          {t('Weight (leave blank for the default)')}
          <input
            class="field"
            type="number"
            min={0}
            max={OVERRIDE_WEIGHT_MAX}
            value={weight}
            autofocus
            onInput={(event) => setWeight(event.currentTarget.value)}
          />
        </label>
      ) : null}
      {causesOutage ? (
        <p class="warn named" role="alert">
          {t('No healthy instance of {name} will remain in use.', { name: isLast ? name : abandoned.join(', ') })}
        </p>
      ) : null}
      <label class="typed">
        {t('Reason')}
        <input
          class="field"
          value={reason}
          maxLength={REASON_LENGTH_MAX}
          autofocus={kind !== 'weight'}
          onInput={(event) => setReason(event.currentTarget.value)}
        />
      </label>
    </Confirm>
  );
}

/** Maximum reason length in characters, chosen to stay within the store's byte limit. */
const REASON_LENGTH_MAX = 120;

function StopModePicker({
  decision,
  onChoose,
}: {
  decision: OverrideState;
  onChoose: (decision: OverrideState) => void;
}): JSX.Element {
  const choice = (value: OverrideState, text: string) => (
    <label>
      <input type="radio" name="how" checked={decision === value} onChange={() => onChoose(value)} /> {text}
    </label>
  );
  return (
    <fieldset class="how">
      <legend class="soft">{t('Instances receive no new traffic until you resume them.')}</legend>
      {choice('draining', t('Drain: let in-flight requests finish'))}
      {choice('maintenance', t('Maintenance: mark as out of service for planned work'))}
    </fieldset>
  );
}

function getDialogLabels(
  { kind, instances }: OverrideRequest,
  name: string,
  decision: OverrideState,
): { title: string; button: string } {
  const [first] = instances;
  const values = { name, place: getInstanceLabel(first!), n: instances.length };
  const isOne = instances.length === 1;
  if (kind === 'weight') return { title: t('Set the weight of {name} on {place}', values), button: t('Save') };
  if (kind === 'use') {
    const title = isOne ? t('Resume {name} on {place}?', values) : t('Resume {n} instances of {name}?', values);
    return { title, button: t('Resume') };
  }
  const title = isOne
    ? t('Stop traffic to {name} on {place}?', values)
    : t('Stop traffic to all {n} instances of {name}?', values);
  return { title, button: decision === 'draining' ? t('Drain') : t('Start maintenance') };
}
