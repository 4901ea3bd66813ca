// Requests to the API, and the session that they belong to.

export class ApiError extends Error {
  /** @param {number} status @param {Omit<Failure, "code">} failure */
  constructor(status, failure) {
    super(failure.error);
    this.status = status;
    this.messages = failure.messages;
  }
}

/** A read that takes longer is given up; the server answers or refuses within 30 seconds. */
const READ_TIMEOUT_MS = 60_000;

/** @type {Session} */
export const session = { user: "", csrf: null, source: "daemon", version: "", clusters: [] };

/** Whether a daemon is behind the console, and not a file. */
export const isLive = () => session.source === "daemon" || session.source === "demo";

/** The response to a request that has succeeded.
 * @param {"GET" | "POST" | "DELETE"} method @param {string} path @param {object} [body]
 */
export async function send(method, path, body) {
  const headers = { "Content-Type": "application/json", "X-CSRF-Token": session.csrf ?? "" };
  const response = await fetch(`/api/v1/${path}`, {
    method,
    headers,
    ...(method === "GET" && { signal: AbortSignal.timeout(READ_TIMEOUT_MS) }),
    ...(body && { body: JSON.stringify(body) }),
  }).catch(() => {
    throw new ApiError(0, { error: "the connection to the console's server is lost", messages: [] });
  });
  if (response.ok) return response;
  const value = await response.json();
  // The session has expired. The draft survives the reload and the login.
  if (response.status === 401 && session.user) location.reload();
  throw new ApiError(response.status, value);
}

/** @param {Parameters<typeof send>} parameters @returns {Promise<any>} */
export const request = async (...parameters) => (await send(...parameters)).json();

/** @param {string} path */
export const get = (path) => request("GET", path);
/** @param {string} path @param {object} body */
export const post = (path, body) => request("POST", path, body);

/** @type {Promise<Catalog> | null} */
let cached = null;

export function catalog() {
  cached ??= get("catalog");
  cached.catch(() => (cached = null));
  return cached;
}
