/** Plans and makes the changes to a proxy's resource, template and main file. No edit is lost without a backup. */
import { copyFileSync, existsSync, mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import {
  DEFAULT_PROXY_SETTINGS,
  PROXY_NAMES,
  type ProxyName,
  type ProxyOptions,
  type ProxySettings,
} from '../../confd/proxies/common/settings.ts';
import { GENERATED_MARK, RESOURCE_NAME, TEMPLATE_NAME } from '../../confd/proxies/common/setup.ts';
import { readProxySettings } from '../../confd/proxies/flags.ts';
import { addInclude, MAIN_FILE } from '../../confd/proxies/nginx/main-file.ts';
import { inspectHost, PROXIES } from '../../confd/proxies/proxies.ts';
import { resolveIncludeDir } from '../../confd/proxies/proxy-target.ts';
import { formatResource, replaceSettings } from '../../confd/proxies/resource-text.ts';
import { formatCopy, readPorts, recognizeCopy } from '../../confd/proxies/template-copy.ts';
import { parseResources, type Resource } from '../../confd/resources/template-resource.ts';
import { fileError, readAndParseFile, setupError } from '../../server/programs/setup/files.ts';

const NGINX_DEFAULT_SITE = '/etc/nginx/sites-enabled/default';

type Flags = Parameters<typeof readProxySettings>[1] & {
  readonly values: { readonly force: boolean; readonly output: string; readonly 'write-template': boolean };
};

interface RendererSettings {
  /** The earlier --route-probe-port. */
  readonly probePort: number | undefined;
  readonly usesAcme: boolean;
}

export interface ProxyPlan {
  readonly settings: ProxySettings;
  /** The earlier settings on which `settings` are based. */
  readonly kept: ProxySettings | undefined;
  /** Returns the lines to print. */
  apply(): string[];
}

/** What a resource file and its template set up. */
interface Setup {
  readonly settings: ProxySettings;
  readonly dest: string;
  readonly socket: string | undefined;
  /** False if the resource has no proxy settings, and so needs a template file. */
  readonly hasSettings: boolean;
}

/**
 * Throws if a file is in the way and --force is not set. Earlier settings are always kept. --force resets the resource's
 * paths and commands, and replaces an edited template only along with --write-template.
 */
export async function planProxyFiles(
  name: ProxyName,
  confDir: string,
  flags: Flags,
  { probePort, usesAcme }: RendererSettings,
): Promise<ProxyPlan> {
  const { force, output, 'write-template': writesTemplate } = flags.values;
  const [resourcePath, templatePath] = [
    join(confDir, 'conf.d', RESOURCE_NAME),
    join(confDir, 'templates', TEMPLATE_NAME),
  ];
  const [oldResource, oldTemplate] = [read(resourcePath), read(templatePath)];
  const previous = parseSetup(oldResource, oldTemplate, probePort);
  const kept = previous?.settings.name === name && !force ? previous : undefined;
  // The redirect is not turned on for a site that is in use, because it loops behind an untrusted CDN.
  const defaults = { ...DEFAULT_PROXY_SETTINGS, redirectsToHttps: usesAcme };
  const settings = readProxySettings(name, flags, previous?.settings ?? defaults);
  const resource = kept
    ? replaceSettings(oldResource!, settings)
    : formatResource(PROXIES[name].describePackaged(), settings);
  const planned = parseSetup(resource);
  if (!planned?.hasSettings || !isDeepStrictEqual(planned.settings, settings))
    throw setupError(
      `cannot update ${resourcePath}; put each field on its own line, or use --force to replace the file`,
    );
  const { dest, socket } = planned;
  if (output === '' && !existsSync(`/etc/${name}`))
    throw setupError(`/etc/${name} does not exist; install ${name} first`);
  const options = { ...(await inspectHost({ ...settings, socket })), isCopy: true };
  const template = writesTemplate ? formatCopy(PROXIES[name].formatTemplate(options), settings) : undefined;

  const isEdited = oldTemplate !== undefined && (recognizeCopy(oldTemplate)?.isEdited ?? true);
  // Settings are part of a template's text, so new ones would not reach an edited template.
  const fitsEdited = previous === undefined || isDeepStrictEqual(settings, previous.settings);
  const keepsTemplate = isEdited && fitsEdited && !writesTemplate;
  if (isEdited && !keepsTemplate && !(force && writesTemplate)) throw setupError(describeLostEdits(templatePath));
  const replaced = [
    ...(isEdited && !keepsTemplate ? [templatePath] : []),
    ...(kept === undefined && oldResource !== undefined && oldResource !== resource ? [resourcePath] : []),
    ...(previous?.dest !== dest && read(dest)?.startsWith(GENERATED_MARK) === false ? [dest] : []),
  ];
  if (replaced.length > 0 && !force) {
    throw setupError(`use --force to replace these files; copies are kept in ${confDir}:\n  ${replaced.join('\n  ')}`);
  }

  const apply = (): string[] => {
    const lines = replaced.map((path) => backUp(path, confDir));
    // Scripts copy their own template into this directory.
    attempt(dirname(templatePath), (path) => mkdirSync(path, { recursive: true }));
    if (name === 'nginx') lines.push(...includeInMainFile(dest, confDir));
    // In this order, a running renderer always has a template.
    if (template !== undefined && template !== oldTemplate) lines.push(write(templatePath, template));
    if (resource !== oldResource) lines.push(write(resourcePath, resource));
    if (keepsTemplate) lines.push(describeKeptTemplate(templatePath));
    else if (template === undefined && oldTemplate !== undefined) {
      attempt(templatePath, rmSync);
      lines.push(`removed ${templatePath}; the renderer now uses its built-in template`);
    }
    if (name === 'nginx' && previous?.settings.name === name) lines.push(...moveOutput(previous.dest, dest));
    if (name === 'nginx' && existsSync(NGINX_DEFAULT_SITE))
      lines.push(`note: ${NGINX_DEFAULT_SITE} answers for hosts without a route`);
    return lines;
  };
  return { settings, kept: previous?.settings, apply };
}

function describeLostEdits(path: string): string {
  return `${path} has your edits, and this command would have to replace it
  To keep the edits, copy them to ${resolveIncludeDir(path)}/, delete the template, and run the command again.
  To discard them, including any access rules, pass --write-template --force.`;
}

/** Removing an edit from the template takes effect at once, and the template may ignore include files. */
function describeKeptTemplate(path: string): string {
  return `note: ${path} has your edits, so the renderer uses it instead of the built-in template
  To get Roster's fixes, copy the edits to ${resolveIncludeDir(path)}/, and then delete the template.`;
}

/** Returns undefined unless the resource is a valid one for a proxy. */
function parseSetup(resourceText = '', templateText = '', probePort?: number): Setup | undefined {
  let resources: Resource[];
  try {
    resources = parseResources('', resourceText, {
      templateDir: '',
      prefix: '',
      prefixMode: 'replace',
      preview: true,
    });
  } catch {
    return undefined;
  }
  for (const { templates, reload } of resources) {
    const { dest, proxy } = templates.find(({ src }) => src === TEMPLATE_NAME) ?? {};
    if (dest === undefined) continue;
    // Without proxy settings, the destination or the reload confirmation reveals the proxy.
    const kind = reload.confirmation?.kind;
    const owner = PROXY_NAMES.find((each) => dest.startsWith(`/etc/${each}/`));
    const name = proxy?.name ?? owner ?? (kind === 'status' ? 'caddy' : kind);
    const {
      socket: _socket,
      standalone: _standalone,
      ...settings
    }: Omit<ProxyOptions, 'name'> = proxy ?? {
      ...DEFAULT_PROXY_SETTINGS,
      // An edited template may not reveal its HTTP port, which is also the default probe port.
      httpPort: probePort ?? DEFAULT_PROXY_SETTINGS.httpPort,
      ...readPorts(templateText),
    };
    return (
      name && {
        settings: { ...settings, name },
        dest,
        socket: reload.haproxySocket,
        hasSettings: proxy !== undefined,
      }
    );
  }
  return undefined;
}

/** nginx would otherwise load both files. A file that the user's own template produced stays where it is. */
function moveOutput(from: string, to: string): string[] {
  const text = from === to ? undefined : read(from);
  if (text === undefined) return [];
  if (from === MAIN_FILE || !text.startsWith(GENERATED_MARK)) return [`note: the renderer no longer updates ${from}`];
  attempt(to, () => renameSync(from, to));
  return [`moved ${from} to ${to}`];
}

function includeInMainFile(dest: string, confDir: string): string[] {
  // Latin-1 preserves every byte, whatever the file's encoding.
  const main = existsSync(MAIN_FILE) ? readFileSync(MAIN_FILE, 'latin1') : '';
  const changed = addInclude(main, dest);
  if (changed === main) return [];
  const saved = backUp(MAIN_FILE, confDir);
  attempt(dirname(dest), (path) => mkdirSync(path, { recursive: true }));
  write(MAIN_FILE, Buffer.from(changed, 'latin1'));
  return [saved, `added an include for ${dirname(dest)} to ${MAIN_FILE}, after your own servers`];
}

const read = (path: string): string | undefined => (existsSync(path) ? readAndParseFile(path, String) : undefined);

/** Never replaces an earlier copy. */
export function backUp(path: string, confDir: string): string {
  const base = join(confDir, `${basename(path)}.orig`);
  let copy = base;
  for (let number = 2; existsSync(copy); number++) copy = `${base}.${number}`;
  attempt(copy, () => {
    mkdirSync(confDir, { recursive: true });
    copyFileSync(path, copy);
  });
  return `saved ${path} as ${copy}`;
}

function write(path: string, text: string | Buffer): string {
  attempt(path, () => {
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, text);
  });
  return `wrote ${path}`;
}

function attempt(path: string, change: (path: string) => void): void {
  try {
    change(path);
  } catch (error) {
    throw fileError('write', path, error);
  }
}
