// Starts the processes of the browser tests: a cluster, a web server, and Chromium. `holdfast` must be on the path.
import { execSync, spawn } from "node:child_process";
import { once } from "node:events";
import { createServer } from "node:http";
import { createRequire } from "node:module";
import { createInterface } from "node:readline";

// Only `require` follows NODE_PATH.
export const require = createRequire(import.meta.url);

// A signal would skip the handlers that end the child processes.
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => process.exit(1));

/** Starts a process, and returns the first line of its output that matches. */
export async function start(program, args, pattern, options = {}) {
  const child = spawn(program, args, { stdio: ["ignore", "pipe", "inherit"], detached: true, ...options });
  const exited = once(child, "exit");
  const end = () => child.exitCode === null && child.signalCode === null && process.kill(-child.pid, "SIGTERM");
  process.on("exit", end);
  for await (const line of createInterface(child.stdout)) {
    if (!pattern.test(line)) continue;
    child.stdout.resume();
    return { line, stop: () => end() && exited };
  }
  throw new Error(`${program} has ended`);
}

export async function startCluster(...args) {
  const { line, stop } = await start("holdfast", ["--json", "dev", ...args], /endpoints/);
  return { ...JSON.parse(line), stop };
}

export async function serve(handle) {
  const server = createServer(handle).listen(0, "127.0.0.1").unref();
  await once(server, "listening");
  return { server, origin: `http://127.0.0.1:${server.address().port}` };
}

export function launchChromium() {
  const executablePath = execSync("command -v chromium").toString().trim();
  const args = ["--disable-quic", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1, EXCLUDE localhost"];
  return require("playwright-core").chromium.launch({ executablePath, args });
}
