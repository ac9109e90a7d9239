// Elements and dialogs, without a framework. Strings become text nodes, so no name or value is ever parsed as HTML.

type Action = () => unknown;
type Values = Record<string, string>;

export function find<T extends HTMLElement = HTMLElement>(selector: string): T {
  const found = document.querySelector<T>(selector);
  if (!found) throw new Error(`the page lacks ${selector}`);
  return found;
}

/** `kind` is a tag, and perhaps a class: `li.card`. */
export function element(kind: string, ...children: Array<Node | string>): HTMLElement {
  const [tag, className] = kind.split(".");
  const made = document.createElement(tag);
  if (className) made.className = className;
  made.append(...children);
  return made;
}

/** `label` is for screen readers, and tells this button from others with the same text. */
export function button(text: string, label: string, action: Action): HTMLElement {
  const made = element("button", text);
  made.setAttribute("aria-label", label);
  attach(made, action);
  return made;
}

export function onClick(selector: string, action: Action): void {
  for (const target of document.querySelectorAll<HTMLElement>(selector)) attach(target, action);
}

/** Ignores clicks while the action runs, and reports its failure. A disabled button would lose the focus. */
function attach(target: HTMLElement, action: Action): void {
  target.addEventListener("click", async () => {
    if (target.dataset.busy) return;
    target.dataset.busy = "true";
    find("#problem").textContent = "";
    try {
      await action();
    } catch (error) {
      report(error);
    }
    delete target.dataset.busy;
  });
}

/** Replaces only the items that have changed, so that a click or the keyboard's focus survives a sync. */
export function fill(selector: string, items: HTMLElement[]): void {
  const list = find(selector);
  const focused = list.querySelector(":focus")?.ariaLabel;
  items.forEach((item, at) => {
    const old = list.children[at];
    if (!old) list.append(item);
    else if (old.textContent !== item.textContent || old.className !== item.className) old.replaceWith(item);
  });
  while (list.children.length > items.length) list.lastChild?.remove();

  const buttons = [...list.querySelectorAll("button")];
  if (focused) (buttons.find((button) => button.ariaLabel === focused) ?? buttons[0])?.focus();
}

export function showScreen(id: string): void {
  for (const screen of document.querySelectorAll<HTMLElement>("main > section")) screen.hidden = screen.id !== id;
  find("#status").hidden = id !== "wallet";
}

/** Shows a dialog with these values. Returns the values of its form, or nothing if the user cancels. */
export async function ask(id: string, values: Values = {}): Promise<Values | undefined> {
  const dialog = find<HTMLDialogElement>(`#${id}`);
  const form = find<HTMLFormElement>(`#${id} form`);
  form.reset();
  for (const [name, value] of Object.entries(values)) find<HTMLInputElement>(`#${id} [name=${name}]`).value = value;

  find("#problem").textContent = "";
  dialog.returnValue = "";
  dialog.showModal();
  // A code is ready to be copied.
  dialog.querySelector<HTMLTextAreaElement>("textarea[readonly]")?.select();
  await new Promise((resolve) => dialog.addEventListener("close", resolve, { once: true }));
  return dialog.returnValue === "yes" ? (Object.fromEntries(new FormData(form)) as Values) : undefined;
}

/** Shows a dialog until `work` ends. If the user cancels, it stops the work and returns nothing. */
export async function waitFor<T>(id: string, values: Values, work: (signal: AbortSignal) => Promise<T>): Promise<T | undefined> {
  const cancelled = new AbortController();
  const closed = ask(id, values).then(() => cancelled.abort());
  try {
    return await work(cancelled.signal);
  } catch (error) {
    if (!cancelled.signal.aborted) throw error;
    return undefined;
  } finally {
    find<HTMLDialogElement>(`#${id}`).close();
    await closed;
  }
}

export function codeOf(error: unknown): string | undefined {
  return (error as { code?: string }).code;
}

export function report(error: unknown): undefined {
  find("#problem").textContent = error instanceof Error ? error.message : String(error);
}
