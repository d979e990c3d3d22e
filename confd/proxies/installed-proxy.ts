/** Remembers what the installed proxy supports, until its program changes. */
import { stat } from 'node:fs/promises';
import { findProgram } from './common/build.ts';
import type { ProxyOptions } from './common/settings.ts';
import type { TemplateOptions } from './common/setup.ts';
import { inspectHost } from './proxies.ts';

export class InstalledProxy {
  #known: { readonly stamp: string; readonly options: TemplateOptions } | undefined;

  /** Call {@link inspect} first. */
  get options(): TemplateOptions {
    return this.#known!.options;
  }

  async inspect(proxy: ProxyOptions): Promise<TemplateOptions> {
    const stats = await stat(findProgram(proxy.name) ?? '').catch(() => undefined);
    const stamp = `${stats?.ino}:${stats?.mtimeMs}`;
    const isKnown = stamp === this.#known?.stamp && (stats === undefined || this.options.build.details !== '');
    if (!isKnown) this.#known = { stamp, options: await inspectHost(proxy) };
    return this.options;
  }
}
