/** A load balancer whose state directory and temporary directory are on a full disk, with the real proxies. */
import { chmod, mkdir, rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { PROXY_NAMES } from '../../../confd/proxies/proxies.ts';
import { requireNamespaces, SmallDisk } from '../../support/namespaces.ts';
import { requirePeers } from '../../support/peers.ts';
import { freePort } from '../../support/ports.ts';
import { Balancer, eventually } from './balancer.ts';

const DENY = { nginx: 'deny all;', haproxy: 'http-request deny', caddy: '@all path *\nrespond @all 403' };

describe.each(PROXY_NAMES)('%s', (proxy) => {
  it('follows its instances on a full disk, also after a crash, and saves them once there is room', async (context) => {
    requirePeers(context, proxy);
    requireNamespaces(context, 'mount');
    const balancer = new Balancer(proxy);
    onTestFinished(() => balancer.close());
    await balancer.open();
    // nginx's workers must be able to enter the temporary directory.
    await chmod(balancer.directory, 0o711);
    const mountPoint = join(balancer.directory, 'disk');
    await mkdir(mountPoint);
    const disk = await SmallDisk.mount(mountPoint, 40);
    onTestFinished(() => disk.close());
    balancer.launcher = disk.enterCommand;
    balancer.environment = { TMPDIR: mountPoint };
    const listen = `127.0.0.1:${await freePort()}`;
    const flags = ['--mute-certificate-alerts=*', '--confdir', balancer.confDir, '--listen', listen];
    flags.push('--state-dir', join(mountPoint, 'state'));
    const readHealth = async () => (await fetch(`http://${listen}/health`)).text();
    await mkdir(join(balancer.confDir, 'templates/routes.d'), { recursive: true });
    await balancer.register('web/1', ['web.localhost', 'admin.localhost']);
    await balancer.start(flags);

    disk.fill('filler');
    const port = await balancer.listen('web');
    await balancer.register('web/1', ['web.localhost', 'admin.localhost'], { port });
    await eventually(() => balancer.fetch('web.localhost')).toMatchObject({ port });
    await balancer.register('new/1', ['new.localhost:sticky']);
    await balancer.writeInclude('admin.localhost', DENY[proxy]);
    await eventually(() => Promise.all([balancer.ask('new.localhost'), balancer.ask('admin.localhost')])).toEqual([
      'new',
      403,
    ]);
    await eventually(readHealth).toContain('ENOSPC');
    await eventually(() => balancer.ctl('failing')).toMatch(
      /saved state of the load balancer.*lose the current routes/s,
    );
    expect(balancer.log).toContain('cannot save the state of the load balancer');

    // The second crash leaves a proxy that the state directory has no record of.
    for (const name of ['first', 'second']) {
      await balancer.killRenderer();
      disk.fill(name);
      await balancer.register(`${name}/1`, [`${name}.localhost`]);
      balancer.launch(flags);
      await balancer.applied();
      expect(await balancer.ask(`${name}.localhost`)).toBe(name);
    }

    await rm(join(disk.path, 'filler'));
    await eventually(readHealth).not.toContain('ENOSPC');
    await balancer.stopRenderer();
    await balancer.stopStore();
    balancer.launch(flags);
    await eventually(() => balancer.ask('second.localhost')).toBe('second');
    expect(await balancer.ask('admin.localhost')).toBe(403);
  });

  it('applies changes after the directory of its configuration is deleted', async (context) => {
    requirePeers(context, proxy);
    const balancer = new Balancer(proxy);
    onTestFinished(() => balancer.close());
    await balancer.open();
    await balancer.register('web/1', ['web.localhost']);
    await balancer.start();
    await rm(dirname((await balancer.readReport())!.dest!), { recursive: true, maxRetries: 5 });
    await eventually(() => balancer.log).toContain('has been restored');
    await balancer.register('new/1', ['new.localhost']);
    await eventually(() => balancer.ask('new.localhost')).toBe('new');
  });
});
