// This script handles passkeys and keeps pages up to date. The server renders everything else as HTML.

const decode = text => Uint8Array.from(atob(text), character => character.charCodeAt(0));
const encode = buffer => btoa(String.fromCharCode(...new Uint8Array(buffer)));
const one = selector => document.querySelector(selector);
const all = selector => [...document.querySelectorAll(selector)];
const pause = time => new Promise(resolve => setTimeout(resolve, time));

// Some browsers and company policies block localStorage. Then nothing outlasts the page.
let storage = {};
try {
  localStorage.passkey ??= "null"; // Some block only writing.
  storage = localStorage;
} catch {}

// Screen readers announce each change of a message, even to the same text.
function setText(element, text) {
  if (element.textContent !== text) element.textContent = text;
}

let signedOut = false;
async function get(address) {
  const answer = await fetch(address, { signal: AbortSignal.timeout(10_000) }).catch(() => null);
  signedOut = answer?.status === 401;
  return answer;
}
const read = address => get(address).then(answer => (answer?.ok ? answer.json() : null)).catch(() => null);

function showStale(stale) {
  const why = signedOut ? "You are signed out. Sign in on another tab, or reload." : "Countersign cannot be reached. If this persists, reload.";
  setText(one(".stale"), stale ? `This page may be out of date. ${why}` : "");
}

// An error whose message is written for the user. The messages of other errors are never shown.
class Told extends Error {}

function passkeys() {
  if (navigator.credentials?.get && window.PublicKeyCredential) return navigator.credentials;
  throw new Told("This browser does not support passkeys. Open the link in Safari, Chrome, Edge or Firefox.");
}

async function touch(challenge) {
  const { response } = await passkeys().get({ publicKey: { challenge, rpId: location.hostname, userVerification: "required" } });
  const fits = /^\{"type":"webauthn.get","challenge":"[\w-]+","origin":"https?:\/\//.test(atob(encode(response.clientDataJSON))); // OpenSSH requires these fields first, in this order, and without escapes.
  const verified = new Uint8Array(response.authenticatorData)[32] & 4;
  if (!fits || !verified) throw new Told("Countersign cannot verify passkeys from this browser or password manager. Use another browser, update the password manager, or create a passkey on your phone.");
  return {
    client_data: encode(response.clientDataJSON),
    authenticator_data: encode(response.authenticatorData),
    signature: encode(response.signature),
  };
}

async function post(path, body) {
  const answer = await fetch(path, {
    method: "POST",
    headers: { "Content-Type": "application/json" },
    body: JSON.stringify(body),
    keepalive: true, // The request must complete even if the page closes.
  }).catch(() => null);
  const told = await answer?.json().catch(() => null); // A proxy may answer with its own HTML, even with status 200.
  if (!told) throw new Told("Countersign did not answer. Try again in a moment, or reload the page.");
  if (!answer.ok) throw new Told(told.said);
  return told.said ?? "";
}

const said = one(".said[role=status]");
function show(text, failed = false) {
  said.textContent = text;
  said.classList.toggle("failed", failed);
}

// An element in the sticky bar at the bottom is already visible. Scrolling to it would move the target's name off the screen.
function focus(element) {
  const edge = element.closest(".edge");
  element.focus({ preventScroll: !!edge && getComputedStyle(edge).position === "sticky" });
  if (element.matches("input")) element.scrollIntoView({ block: "center" });
}

function explain(error) {
  if (error instanceof Told) return error.message;
  if (error.name === "NotAllowedError" || error.name === "AbortError") return "Nothing happened: no passkey was used. Try again.";
  console.error(error);
  return "This browser could not use a passkey. Try again, or open the link in another browser.";
}

// Runs `action` when the form is submitted, and shows the message that it returns or throws.
// The focus then moves to that message, because the pressed button may have disappeared.
// After an error, it moves to the field at fault or back to the button, if that is still visible.
function onSubmit(selector, action) {
  const form = one(selector);
  form?.addEventListener("submit", async event => {
    event.preventDefault();
    if (form.classList.contains("busy")) return;
    form.classList.add("busy");
    let next = said;
    try {
      show("Touch your passkey…");
      show(await action(form, event.submitter));
    } catch (error) {
      show(explain(error), true);
      next = error.cause ?? event.submitter;
    }
    form.classList.remove("busy");
    focus(next?.offsetParent ? next : said);
  });
}

// Fetches this page again and returns one of its elements, or null if the answer lacks it.
async function current(selector) {
  const html = await get(location.href).then(answer => answer.text()).catch(() => "");
  return new DOMParser().parseFromString(html, "text/html").querySelector(selector);
}

const opened = Date.now();
const FRESH = 4 * 60 * 1000; // A sign-in challenge is valid for five minutes (session.py).

onSubmit("form.sign-in", async form => {
  const fresh = Date.now() - opened < FRESH ? form : await current("form.sign-in");
  const { at, challenge } = (fresh ?? form).dataset;
  await post("/sign-in", { at, ...(await touch(decode(challenge))) }).catch(async error => {
    if (!remembered() || (await counts()) !== false) throw error;
    throw new Told("Your team has not registered your new passkey yet. Do not create another: “Create a passkey” shows the public key to send them.");
  });
  if (remembered() && (await counts())) remembered(null);
  location.reload();
  return "";
});

// ── signing ──

const HELD = 5000;
// In `storage`, this and a request's name hold the time at which an approval was sent, until that approval counts.
const SENT = `sent ${document.body.dataset.me} `;
// The request's status message that was shown last. A new one is not shown while the form is being submitted.
let shown = "";
// The rows of a page with several requests. No row is added later, so the reviewer signs only what they have read.
const rows = all(".targets li");
const isRelease = !!one(".targets.release"); // Its rows are reviewed as one, so the reviewer selects none.
const whole = one(".exact")?.textContent;
const box = row => row.querySelector("[type=checkbox]");
const takes = (row, verdict) => row.dataset[verdict === "Reject" ? "open" : "waits"] !== "false";
const chosen = verdict => rows.filter(row => box(row).checked && takes(row, verdict));
const routine = () => rows.filter(row => "routine" in box(row).dataset && takes(row, "Approve"));

// Returns the list to sign, with only the requests in these rows (signatures/statement_list.py).
function listOf(some) {
  const names = new Set(some.map(row => row.dataset.name));
  const [first, ...lines] = whole.trimEnd().split("\n");
  return [first, ...lines.filter(line => names.has(line.split("  ")[1])), ""].join("\n");
}

function count() {
  for (const button of all(".verdicts button")) {
    if (!isRelease) button.querySelector("span").textContent = chosen(button.value).length || "";
    button.hidden = !rows.some(row => takes(row, button.value));
  }
  const select = one(".select");
  if (select) {
    setText(select, `Select the ${routine().length} without a warning`);
    select.parentElement.hidden = !routine().length;
  }
  one(".exact").textContent = listOf(rows.filter(row => box(row).checked));
}

function checkNames(places) {
  for (const input of places.flatMap(place => [...place.querySelectorAll(".name input")])) {
    const typed = input.value.trim();
    if (typed === input.dataset.short || typed === input.dataset.long) continue;
    const { noun } = input.dataset;
    const missing = `To approve, type the name of the ${noun}${rows.length && !isRelease ? ", or deselect it" : ""}.`;
    throw new Told(typed ? `That is not the ${noun}'s name. Check that this is the ${noun} you mean.` : missing, { cause: input });
  }
}

// A rejection that stops an agent, or ends other requests, takes a second press, so that the reviewer reads that first.
let warned = "";
function warnOfStops(places) {
  const stops = [...new Set(places.map(place => place.dataset.stop))].join(" ").trim();
  if (!stops || stops === warned) return;
  warned = stops;
  throw new Told(`Nothing is rejected yet: press Reject again. ${stops}`);
}

// Offers Undo for HELD milliseconds. Returns why the approval is cancelled, or "" if it should be sent.
// If the reviewer leaves or hides the page, it returns at once: the browser may never run its script again.
async function hold(form, names) {
  const undo = one(".undo");
  const over = new AbortController();
  show(`Sending your approval in ${HELD / 1000} seconds…`);
  undo.hidden = false;
  focus(undo);
  const result = await new Promise(resolve => {
    const on = (target, name, listener) => target.addEventListener(name, listener, { signal: over.signal });
    on(undo, "click", () => resolve("Undone. Nothing was sent."));
    on(form, "followed", ({ detail: states }) => {
      if (!names.some(name => states[name]?.open === false)) return;
      shown = form.dataset.message;
      resolve(`Nothing was sent, because ${rows.length ? "a selected" : "the"} request has ended. ${shown}`);
    });
    on(window, "pagehide", () => resolve(""));
    on(document, "visibilitychange", () => document.hidden && resolve(""));
    setTimeout(resolve, HELD, "");
  });
  over.abort();
  undo.hidden = true;
  return result;
}

onSubmit("form.sign", async (form, { value: verdict, dataset }) => {
  const some = chosen(verdict);
  if (isRelease && verdict === "Reject") some.splice(1); // One rejection ends them all.
  const as_list = rows.length > 0;
  if (as_list && !some.length) throw new Told("Select at least one request.");
  const places = as_list && !isRelease ? some : [form];
  if (verdict === "Approve") checkNames(places);
  if (verdict === "Reject") warnOfStops(places);
  const challenge = decode(dataset.challenge); // The challenge ends with the SHA-512 digest of the text to sign.
  if (as_list) challenge.set(new Uint8Array(await crypto.subtle.digest("SHA-512", new TextEncoder().encode(listOf(some)))), challenge.length - 64);
  const names = as_list ? some.map(row => row.dataset.name) : [form.dataset.names];
  const signed = { names, as_list, verdict, comment: form.comment.value };
  const boxes = one("fieldset") ?? {};
  boxes.disabled = true; // Changing the selection now would not change what is signed.
  try {
    const answer = await touch(challenge);
    if (verdict === "Approve") {
      const cancelled = await hold(form, names);
      if (cancelled) return cancelled;
      for (const name of names) storage[SENT + name] = Date.now();
    }
    show("Sending your review…");
    const told = await post("/sign", { ...signed, ...answer });
    if (form.comment) form.comment.value = ""; // Otherwise a later rejection would send it again.
    await follow(form);
    shown = form.dataset.message; // The server's answer already reports this status.
    return told;
  } finally {
    boxes.disabled = false;
  }
});

// Returns the states of the requests that still exist, by name, or null if they cannot be read.
async function readStates(names) {
  const states = {};
  for (let start = 0; start < names.length; start += 25) { // Proxies reject long URLs.
    const some = await read(`/states?${new URLSearchParams(names.slice(start, start + 25).map(name => ["name", name]))}`);
    if (!some) return null;
    Object.assign(states, some);
  }
  return states;
}

// Names the approvals that were sent and do not count. The page that sent them may have closed before the answer came.
async function keepReportingUnstored(notice) {
  notice.querySelector("button").addEventListener("click", () => {
    for (const link of notice.querySelectorAll("a")) delete storage[SENT + link.text];
    notice.hidden = true;
  });
  for (; ; await pause(1000)) {
    const isDue = key => key.startsWith(SENT) && Date.now() - storage[key] > 2000; // Until then, it may be on its way.
    const due = Object.keys(storage).filter(isDue).map(key => key.slice(SENT.length));
    const states = !document.hidden && !one(".busy") && (await readStates(due));
    if (!states) continue;
    for (const name of due) if (states[name]?.counts !== false) delete storage[SENT + name];
    const links = due.filter(name => SENT + name in storage).map(name => Object.assign(document.createElement("a"), { href: `/requests/${name}`, text: name }));
    const list = notice.querySelector("span");
    if (list.textContent !== links.map(link => link.text).join("")) list.replaceChildren(...links);
    notice.hidden = !links.length;
  }
}
if (document.body.dataset.me) keepReportingUnstored(one(".unstored"));

// Updates the page with the current state of the requests, and keeps what the reviewer has typed.
async function follow(form) {
  const states = await readStates(form.dataset.names.split(" "));
  if (!states) return showStale(true);
  if (rows.length) updateRows(form, states);
  const { version } = states[form.dataset.names] ?? form.dataset;
  const hasChanged = !rows.length && version !== form.dataset.version;
  const fresh = hasChanged && (await current("form.sign"));
  if (fresh) updateParts(form, fresh);
  showStale(hasChanged && !fresh);
  form.dispatchEvent(new CustomEvent("followed", { detail: states }));
}

function updateRows(form, states) {
  for (const row of rows) {
    const { waits, open, message } = states[row.dataset.name] ?? {};
    if (waits === undefined) continue;
    if (!open || (!waits && takes(row, "Approve") && !isRelease)) box(row).checked = false;
    box(row).disabled = !open;
    Object.assign(row.dataset, { waits, open });
    const state = row.querySelector(".state");
    const text = waits ? "" : message;
    if (state.textContent !== text) form.dataset.message = text && `${row.querySelector(".title").textContent}: ${text}`;
    setText(state, text);
  }
  count();
  // The address names a request of the batch. After a reload, the batch has only those that still wait.
  const waiting = rows.find(row => takes(row, "Approve"));
  if (waiting && !isRelease) history.replaceState(null, "", `/together/${waiting.dataset.name}${location.search}`);
}

function updateParts(form, fresh) {
  for (const part of fresh.querySelectorAll("[data-part]")) {
    const old = form.querySelector(`[data-part=${part.dataset.part}]`);
    if (old.innerHTML === part.innerHTML) continue;
    if (old.contains(document.activeElement)) said.focus({ preventScroll: true });
    old.replaceChildren(...part.childNodes);
  }
  Object.assign(form.dataset, fresh.dataset);
}

async function keepFollowing(form) {
  // Enter in a field would press the first button, which is Reject.
  form.addEventListener("keydown", event => {
    if (event.key !== "Enter" || !event.target.matches("input")) return;
    event.preventDefault();
    if (event.target.matches(".name input")) form.querySelector("[value=Approve]")?.click();
  });
  if (rows.length) {
    form.addEventListener("change", count);
    one(".select")?.addEventListener("click", () => {
      for (const row of routine()) box(row).checked = true;
      count();
    });
    count();
  }
  setInterval(() => (form.dataset.version = ""), 60_000); // Forces a refresh, because "just now" and the time left become outdated.
  for (;;) {
    if (form.dataset.message !== shown && !form.classList.contains("busy")) show((shown = form.dataset.message));
    // Whether a text fits into its fold depends on the screen.
    for (const text of all(".folded:not([open]) summary > span")) text.parentElement.classList.toggle("whole", text.scrollHeight <= text.clientHeight);
    await pause(1000);
    if (!document.hidden) await follow(form).catch(console.error);
  }
}
if (one("form.sign")) keepFollowing(one("form.sign"));

// ── the first passkey ──

// The passkey that was created in this browser and is not registered yet.
function remembered(fresh) {
  if (fresh !== undefined) storage.passkey = JSON.stringify(fresh);
  return JSON.parse(storage.passkey ?? "null");
}
const counts = () => read(`/registered?${new URLSearchParams({ fingerprint: remembered()?.fingerprint })}`);

async function showMade() {
  one(".made pre").textContent = remembered().line;
  one(".made code").textContent = remembered().fingerprint;
  one(".counts").textContent = "Your team has not registered it yet.";
  one(".made").hidden = false;
  one("form.register").hidden = true;
  while (document.hidden || !(await counts())) await pause(3000);
  one(".counts").textContent = "Your team has registered it. You can sign in.";
  remembered(null);
}
if (one(".made") && remembered()) showMade();

one(".another")?.addEventListener("click", () => {
  remembered(null);
  location.reload();
});

// Returns the public key's elliptic curve point.
// Some password managers provide it only inside the attestation, as the x and y of a COSE key (RFC 9053).
function pointOf(response) {
  const key = new Uint8Array(response.getPublicKey?.() ?? []);
  if (key.length === 91) return key.slice(-65);
  const found = /\x21\x58\x20(.{32})\x22\x58\x20(.{32})/s.exec(atob(encode(response.attestationObject)));
  if (!found) throw new Told("Countersign cannot use this kind of passkey. Create one on your phone, or on a security key.");
  return decode(btoa(`\x04${found[1]}${found[2]}`));
}

onSubmit("form.register", async (form, _) => {
  const host = location.hostname;
  const name = form.who.value.trim();
  const plain = name.normalize("NFKD").replace(/\p{M}/gu, "").replaceAll("ß", "ss").match(/[\w.@-]+/g) ?? [];
  const { response } = await passkeys().create({
    publicKey: {
      challenge: crypto.getRandomValues(new Uint8Array(32)),
      rp: { id: host, name: "Countersign" },
      user: { id: crypto.getRandomValues(new Uint8Array(16)), name, displayName: name },
      pubKeyCredParams: [{ type: "public-key", alg: -7 }],
      authenticatorSelection: { residentKey: "required", userVerification: "required" },
    },
  });
  const kind = "sk-ecdsa-sha2-nistp256@openssh.com";
  const key = new Uint8Array([kind, "nistp256", pointOf(response), host].flatMap(field));
  const digest = encode(await crypto.subtle.digest("SHA-256", key)).replace(/=+$/, "");
  remembered({ line: `${kind} ${encode(key)} ${["passkey", ...plain].join("-")}`, fingerprint: `SHA256:${digest}` });
  showMade();
  return "Your passkey is ready.";
});

// Encodes a string in the SSH wire format: four bytes for its length, and then its bytes.
function field(value) {
  const bytes = typeof value === "string" ? new TextEncoder().encode(value) : value;
  return [0, 0, 0, bytes.length, ...bytes];
}

one(".copy")?.addEventListener("click", async ({ target }) => {
  const line = one(".made pre");
  getSelection().selectAllChildren(line);
  const copied = navigator.clipboard.writeText(line.textContent); // Some browsers and company policies block the clipboard.
  target.textContent = await copied.then(() => "Copied", () => "Selected. Copy it manually");
});

one("[data-post]")?.addEventListener("click", async ({ currentTarget: target }) => {
  await post(target.dataset.post, {}).then(() => location.reload(), error => alert(error.message));
});

const live = one("[data-live]");
if (live) {
  setInterval(async () => {
    if (document.hidden) return;
    const fresh = await current("[data-live], form.sign-in");
    if (fresh?.matches("form")) return location.reload(); // The session has ended, so show the sign-in form.
    showStale(!fresh);
    if (!fresh || fresh.innerHTML === live.innerHTML) return;
    const focused = live.contains(document.activeElement) && document.activeElement;
    live.replaceChildren(...fresh.childNodes);
    const same = focused && [...live.querySelectorAll("a")].find(each => each.getAttribute("href") === focused.getAttribute("href"));
    if (focused) (same ?? live.parentElement).focus({ preventScroll: true });
    const { title } = fresh.ownerDocument;
    if (document.title !== title) document.title = live.previousElementSibling.textContent = title; // Screen readers announce this element.
  }, 5000);
}
