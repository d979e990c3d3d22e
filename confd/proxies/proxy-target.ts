/** The part of a template resource that concerns a proxy, and the renderer's settings for it. */
import { basename, dirname, join } from 'node:path';
import type { Logger } from '../../lib/log/log.ts';
import type { RouteCatalog } from '../routes/route-catalog.ts';
import type { EngineSetting } from '../templates/engine-choice.ts';
import type { ProxyOptions } from './common/settings.ts';
import { INCLUDE_DIR_NAME, TEMPLATE_NAME } from './common/setup.ts';

export interface ProxyTarget {
  readonly src: string;
  readonly dest: string;
  readonly engine: EngineSetting | undefined;
  /** Undefined if the resource has no proxy settings, and so no built-in template and no include files. */
  readonly proxy?: ProxyOptions | undefined;
  readonly countsFile?: string | undefined;
}

export interface ProxyTemplateSettings {
  readonly log: Logger;
  readonly stateDir?: string | undefined;
  /** Set if nothing may be written. */
  readonly noop: boolean;
  /** Set if no checks may run. */
  readonly syncOnly: boolean;
  /** Set if the output is printed, so that it cannot refer to other generated files. */
  readonly onOutput?: unknown;
  readonly catalog?: { readonly routes: Pick<RouteCatalog, 'notifyChange' | 'https'> } | undefined;
}

export const isProxyTarget = ({ src, proxy }: ProxyTarget): boolean =>
  proxy !== undefined || basename(src) === TEMPLATE_NAME;

/** Any other `check_cmd` is the user's, and may have rules of its own. */
export const isOwnCheck = ({ name }: ProxyOptions, program: string): boolean => basename(program) === name;

export const usesDefaultDir = ({ proxy }: ProxyTarget): boolean => proxy?.standalone?.defaultConfDir !== undefined;

export const resolveIncludeDir = (src: string): string => join(dirname(src), INCLUDE_DIR_NAME);

export const runsChecks = ({ noop, syncOnly }: ProxyTemplateSettings): boolean => !noop && !syncOnly;
