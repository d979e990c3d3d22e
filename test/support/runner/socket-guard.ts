/** Makes all non-loopback addresses unreachable from this process's sockets, like a loopback-only network namespace. */
import dgram from 'node:dgram';
import dns from 'node:dns';
import { syncBuiltinESMExports } from 'node:module';
import net from 'node:net';
import { hostname } from 'node:os';

const LOCAL_ADDRESSES = new net.BlockList();
LOCAL_ADDRESSES.addSubnet('127.0.0.0', 8);
// The wildcard addresses route to this host.
LOCAL_ADDRESSES.addAddress('0.0.0.0');
LOCAL_ADDRESSES.addAddress('::', 'ipv6');
LOCAL_ADDRESSES.addAddress('::1', 'ipv6');

const NO_NAME_SERVER = ['127.0.0.1:1'];

const isRemote = (host: unknown): host is string =>
  typeof host === 'string' && net.isIP(host) !== 0 && !LOCAL_ADDRESSES.check(host, net.isIPv6(host) ? 'ipv6' : 'ipv4');

/** Whether resolving `name` could query a name server. */
const needsNameServer = (name: string): boolean =>
  Boolean(name) && net.isIP(name) === 0 && name !== 'localhost' && name !== hostname();

const createUnreachableError = (syscall: string, address: string): Error =>
  Object.assign(new Error(`${syscall} ENETUNREACH ${address} (tests may only reach loopback)`), {
    code: 'ENETUNREACH',
    syscall,
    address,
  });

const createNotFoundError = (name: string): Error =>
  Object.assign(new Error(`getaddrinfo ENOTFOUND ${name}`), {
    code: 'ENOTFOUND',
    syscall: 'getaddrinfo',
    hostname: name,
  });

type Method<This> = (this: This, ...args: unknown[]) => unknown;

function guardTcp(): void {
  const connect = net.Socket.prototype.connect as Method<net.Socket>;
  const guarded: Method<net.Socket> = function (...args) {
    // `net.connect` passes its arguments as one array.
    const [first, second] = args.flat();
    const host = typeof first === 'object' ? (first as { host?: string }).host : second;
    if (isRemote(host)) {
      Object.assign(this, { connecting: true });
      setImmediate(() => this.destroy(createUnreachableError('connect', host)));
      return this;
    }
    // Node.js emits this event before connecting and aborts if the socket has been destroyed by then.
    this.on(
      'lookup',
      (_error, address) => isRemote(address) && this.destroy(createUnreachableError('connect', address)),
    );
    return connect.apply(this, args);
  };
  Object.assign(net.Socket.prototype, { connect: guarded });
}

function guardUdp(syscall: 'send' | 'connect'): void {
  const original = dgram.Socket.prototype[syscall] as Method<dgram.Socket>;
  const guarded: Method<dgram.Socket> = function (...args) {
    const address = args.slice(1).find(isRemote);
    if (address === undefined) return original.apply(this, args);
    const callback = args.find((arg) => typeof arg === 'function');
    const error = createUnreachableError(syscall, address);
    return process.nextTick(() => (callback === undefined ? this.emit('error', error) : callback(error)));
  };
  Object.assign(dgram.Socket.prototype, { [syscall]: guarded });
}

function guardLookups(): void {
  const lookup = dns.lookup as Method<void>;
  const { lookup: promised } = dns.promises;
  const guarded = (name: string, ...rest: unknown[]): unknown =>
    needsNameServer(name)
      ? setImmediate(rest.at(-1) as (error: Error) => void, createNotFoundError(name))
      : lookup(name, ...rest);
  Object.assign(dns, { lookup: guarded });
  Object.assign(dns.promises, {
    lookup: (name: string, options: dns.LookupOptions) =>
      needsNameServer(name) ? Promise.reject(createNotFoundError(name)) : promised(name, options),
  });
  dns.setServers(NO_NAME_SERVER);
  for (const module of [dns, dns.promises]) {
    const Resolver = module.Resolver as typeof dns.Resolver;
    class LocalResolver extends Resolver {
      constructor(options?: dns.ResolverOptions) {
        super(options);
        this.setServers(NO_NAME_SERVER);
      }
    }
    Object.assign(module, { Resolver: LocalResolver });
  }
  syncBuiltinESMExports();
}

guardTcp();
guardUdp('send');
guardUdp('connect');
guardLookups();
