// roster exec passes the key /config/shop/pool as POOL.
const pool = Number(process.env.POOL);
if (pool > 40) {
  console.error(`cannot open ${pool} connections: the database allows 40`);
  process.exit(1);
}
console.log(`running with ${pool} connections`);
setInterval(() => {}, 60_000);
