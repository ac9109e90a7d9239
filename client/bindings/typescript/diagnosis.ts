// Finds out why `fetch` has failed. Browsers give a script the same error for every cause.

export type Party = "node" | "server";

/** A failed request must not delay the attempt at the next node for longer. */
const PROBE_MS = 1000;

/** The origins that the content security policy has kept this page from calling. */
const forbidden = new Set<string>();

globalThis.addEventListener?.("securitypolicyviolation", ({ effectiveDirective, disposition, blockedURI }) => {
  if (effectiveDirective === "connect-src" && disposition === "enforce" && blockedURI.startsWith("http")) {
    forbidden.add(new URL(blockedURI).origin);
  }
});

/** Returns the cause with advice. */
export async function diagnose(party: Party, url: string, error: unknown): Promise<string> {
  const { message, cause } = error as Error & { cause?: { message?: string; code?: string } };
  if (cause || !globalThis.location) {
    // Node.js names the cause.
    const text = cause?.message || cause?.code || message;
    return /self.signed|unable to (verify|get)/.test(text) ? `${text}; the certificate is not trusted, so name its authority in NODE_EXTRA_CA_CERTS` : text;
  }

  const { origin, protocol } = new URL(url);
  // Only nodes are asked. An issuer or a verifier gets no request that the user has not caused.
  const isAsked = party === "node" && origin !== location.origin;
  const isReachable = isAsked && (await answers(origin));
  // The browser reports a violation in a later task.
  await new Promise((resolve) => setTimeout(resolve));
  if (forbidden.has(origin)) return `the content security policy forbids calls of ${origin}; add it to connect-src`;
  if (isReachable) return `the node answers, but the call fails; check that listen.allowed_origins has ${location.origin}`;
  if (party === "server") return `${message}; check that the server is up, has a trusted certificate, and allows this origin`;
  if (protocol !== "https:" || !navigator.onLine) return `${message}; check the network, and that the node is up`;
  return `the node is unreachable, or the browser does not trust its certificate; open ${origin} to see which`;
}

/** A request without CORS succeeds with any answer over a trusted connection. */
async function answers(origin: string): Promise<boolean> {
  const signal = AbortSignal.timeout(PROBE_MS);
  try {
    await fetch(origin, { method: "HEAD", mode: "no-cors", credentials: "omit", cache: "no-store", signal });
    return true;
  } catch {
    return false;
  }
}
