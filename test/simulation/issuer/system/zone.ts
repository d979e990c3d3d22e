/** The DNS zones, and the hook that changes them. A hook outlives the renderer that has started it. */
import { type DnsSolver, HOOK_TIMEOUT_MS, type HookVerb, type TxtRecord } from '../../../../lib/acme/dns-challenge.ts';
import { sleep } from '../../../../lib/async/wait.ts';
import { currentProcess } from '../../outages/platform/scheduler.ts';
import type { Context, Term } from './context.ts';
import { now, SECOND_MS } from './time.ts';

/** A hook that is `killed` or `hung` may have made its change. One that is `idle` succeeds without creating the record. */
export type HookFault = 'slow' | 'failing' | 'killed' | 'hung' | 'idle';

export const toChallengeName = (host: string): string => `_acme-challenge.${host.replace('*.', '')}`;

export class Zone {
  fault: HookFault | undefined;
  /** Like the simplest scripts, the hook replaces or removes all values of a name. */
  readonly records = new Map<string, { readonly value: string; readonly visibleMs: number }>();
  readonly #context: Context;

  constructor(context: Context) {
    this.#context = context;
  }

  isVisible({ name, value }: TxtRecord): boolean {
    const record = this.records.get(name);
    return record?.value === value && record.visibleMs <= now();
  }

  connect(term: Term): DnsSolver {
    return {
      locate: (host, token) => Promise.resolve({ name: toChallengeName(host), value: token }),
      runHook: (verb, txt) => this.#runHook(term, verb, txt),
      lookUp: (txt) => sleep(50).then(() => (this.isVisible(txt) ? undefined : 'it is missing')),
    };
  }

  #runHook(term: Term, verb: HookVerb, txt: TxtRecord): Promise<string | undefined> {
    const context = this.#context;
    const caller = currentProcess();
    const fault = context.chance(0.7) ? this.fault : undefined;
    const workMs = fault === 'slow' ? context.between(10 * SECOND_MS, HOOK_TIMEOUT_MS) : context.between(20, SECOND_MS);
    const durationMs = fault === 'hung' ? HOOK_TIMEOUT_MS : workMs;
    const hasFailed = fault === 'failing' || fault === 'killed' || fault === 'hung';
    const isIdle = fault === 'idle' && verb === 'present';
    const hasEffect = hasFailed ? fault !== 'failing' && context.chance(0.5) : !isIdle;
    context.count(`hooks that are ${fault ?? 'sound'}`);
    context.report('hookStarted', term, verb, txt, durationMs);
    context.schedule(workMs, () => {
      context.note(term.node, `${verb} ${txt.name} ${txt.value}: ${fault ?? 'ok'}`);
      if (hasFailed || isIdle) context.events.emit('hookFailed', verb, txt);
      if (fault !== undefined)
        context.disturb(isIdle ? Math.min(context.profile.lifetimeMs / 4, 1_800_000) : durationMs);
      if (!hasEffect) return;
      if (verb === 'cleanup') this.records.delete(txt.name);
      else this.records.set(txt.name, { value: txt.value, visibleMs: now() + context.between(10, 10 * SECOND_MS) });
    });
    return new Promise((resolve) => caller.schedule(durationMs + 1, () => resolve(hasFailed ? fault : undefined)));
  }
}
