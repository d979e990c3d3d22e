/**
 * Once the faults have paused for long enough, every reachable host has a valid certificate on every renderer. Without
 * faults, an honest service's new host gets one promptly, whatever hostile services do.
 */
import { HOOK_TIMEOUT_MS } from '../../../../lib/acme/dns-challenge.ts';
import { check } from '../../cluster/violation.ts';
import { readSerial } from '../system/certificates.ts';
import type { Profile } from '../system/context.ts';
import type { Renderer } from '../system/renderer.ts';
import { isOrderable, listNames, type Route, usesDns } from '../system/routes.ts';
import { DAY_MS, HOUR_MS, MINUTE_MS, now, SECOND_MS } from '../system/time.ts';
import type { World } from '../system/world.ts';

/** How often Let's Encrypt returns a token for a name, and for a registered domain. */
const NAME_TOKEN_MS = (7 * DAY_MS) / 5;
const DOMAIN_TOKEN_MS = (7 * DAY_MS) / 50;
/** The CA is asked for its suggestion every six hours, and a new certificate is not replaced for one. */
const ADVICE_MS = 7 * HOUR_MS;
const PROMPT_MS = 2 * MINUTE_MS;
/** Until the CA has issued a certificate, the issuer's delays suit a long lifetime. */
const FIRST_MS = 7 * MINUTE_MS;

/** "Long enough": an election, a call that times out, hooks that time out, the longest backoff, and the wait for a token. */
export const measureRecovery = ({ lifetimeMs, hasLimits, hasHook }: Profile): number =>
  70 * SECOND_MS +
  (hasHook ? 2 * HOOK_TIMEOUT_MS : 0) +
  Math.min(lifetimeMs / 15, DAY_MS + HOUR_MS) +
  (hasLimits ? NAME_TOKEN_MS : 0);

export class ProgressCheck {
  readonly #world: World;
  readonly #recoveryMs: number;
  /** When the last fault ends. */
  #calmMs = 0;
  #floodedMs = 0;
  /** When every renderer last had a certificate from which to learn the CA's lifetime. */
  #informedMs = now();

  constructor(world: World) {
    this.#world = world;
    this.#recoveryMs = measureRecovery(world.context.profile);
    world.context.events.on('disturbed', (untilMs) => {
      this.#calmMs = Math.max(this.#calmMs, untilMs);
      world.context.schedule(Math.max(0, untilMs - now()), () => this.#allowForUnknownLifetime());
    });
    this.#allowForUnknownLifetime();
    this.#run();
  }

  /** From then on, the check applies to all hosts. */
  get recoveredMs(): number {
    return this.#calmMs + this.#recoveryMs;
  }

  /** `rivals` is the number of hostile services. */
  expectPromptly(host: string, rivals: number, areReachable: boolean): void {
    const { context, renderers } = this.#world;
    // Several services can empty the bucket between them. The host then waits for one turn of each.
    const turnMs = areReachable ? DOMAIN_TOKEN_MS : MINUTE_MS;
    const limitMs = PROMPT_MS + (rivals > 1 ? (rivals + 1) * turnMs : 0);
    const startMs = now();
    context.schedule(limitMs, () => {
      if (this.#calmMs + FIRST_MS > startMs) return;
      context.count('new hosts checked during a flood');
      const hasCertificate = renderers.every((renderer) => renderer.findCertificate(`acme/${host}`));
      check(hasCertificate, 'fairness', () => `${host} has no certificate after ${limitMs / SECOND_MS} s`);
    });
  }

  /** The backoff doubles, so it is no longer than the time for which orders have been failing. */
  #allowForUnknownLifetime(): void {
    if (this.#isInformed()) return;
    this.#calmMs = Math.max(this.#calmMs, now() + Math.min(now() - this.#informedMs, DAY_MS) + FIRST_MS);
  }

  #isInformed(): boolean {
    const { renderers, routes, authority } = this.#world;
    const isInformed = (renderer: Renderer): boolean =>
      [...routes.all.keys()].some(
        (host) => renderer.findCertificate(`acme/${host}`)?.directory === authority.directory,
      );
    return renderers.every(isInformed);
  }

  #run(): void {
    const { context, routes, renderers } = this.#world;
    context.schedule(context.profile.lifetimeMs / 200, () => this.#run());
    if (this.#isInformed()) this.#informedMs = now();
    if (routes.all.size > 100) this.#floodedMs = now();
    if (now() < this.recoveredMs) return;
    context.count('days checked for progress', context.profile.lifetimeMs / 200 / DAY_MS);
    for (const [host, route] of routes.all) {
      if (!(route.isReachable || usesDns(host, context.profile)) || !isOrderable(host, context.profile)) continue;
      for (const renderer of renderers) {
        const isLate = now() > this.#findDeadline(renderer, host, route);
        check(!isLate, 'renewal', () => `${renderer.node} lacks a current certificate for ${host}`);
      }
    }
  }

  #findDeadline(renderer: Renderer, host: string, { isHostile, sinceMs }: Route): number {
    const { authority, context, routes } = this.#world;
    const { hasLimits, hasRenewalInfo } = context.profile;
    const serials = listNames(host).map((name) => readSerial(renderer.findCertificate(`acme/${name}`)?.pem ?? '0'));
    const issued = authority.issued.get(Math.max(...serials));
    const importedMs = Math.max(0, ...renderer.listImported(host).map(({ validToMs }) => validToMs));
    const earliestMs = Math.max(sinceMs + this.#recoveryMs, importedMs);
    if (issued === undefined) {
      // After a flood or a change of CA, all hosts may be waiting for the domain's tokens.
      const queueMs = hasLimits && this.#floodedMs > 0 ? routes.all.size * DOMAIN_TOKEN_MS : 0;
      if (isHostile && this.#floodedMs === now()) return Number.POSITIVE_INFINITY;
      return Math.max(earliestMs, Math.max(this.#floodedMs, this.recoveredMs) + queueMs);
    }
    const { validToMs, revokedMs } = issued;
    if (revokedMs === undefined || !hasRenewalInfo) return Math.max(earliestMs, validToMs);
    return Math.max(earliestMs, Math.min(validToMs, Math.max(revokedMs, this.#calmMs) + ADVICE_MS + this.#recoveryMs));
  }
}
