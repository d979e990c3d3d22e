/** Simplified Chinese translations, keyed by English text. test/console/text.test.ts checks for missing entries. */
import { certificates } from './zh-cn/certificates.ts';
import { credentials } from './zh-cn/credentials.ts';
import { events } from './zh-cn/events.ts';
import { files } from './zh-cn/files.ts';
import { fleet } from './zh-cn/fleet.ts';
import { frame } from './zh-cn/frame.ts';
import { keys } from './zh-cn/keys.ts';
import { nodes } from './zh-cn/nodes.ts';
import { others } from './zh-cn/others.ts';
import { overview } from './zh-cn/overview.ts';
import { releases } from './zh-cn/releases.ts';
import { services } from './zh-cn/services.ts';
import { shared } from './zh-cn/shared.ts';
import { traffic } from './zh-cn/traffic.ts';
import { writes } from './zh-cn/writes.ts';

export const words: Readonly<Record<string, string>> = {
  ...frame,
  ...fleet,
  ...overview,
  ...services,
  ...nodes,
  ...events,
  ...credentials,
  ...files,
  ...certificates,
  ...traffic,
  ...keys,
  ...releases,
  ...writes,
  ...others,
  ...shared,
};
