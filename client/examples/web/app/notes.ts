// Notes. The text is the body of a record, and the label is a field, so edits of the two merge.

import type { Record as WalletRecord, RecordInfo, SharedWallet } from "holdfast/full";
import type { Sync } from "./sync.js";
import { ask, button, element, fill, find, onClick } from "./ui.js";

const KIND = "note";
const NUMBERS = "Numbers";
const LAST_NUMBER = 40;
const COUNT_PAUSE_MS = 500;

const bytesOf = (text: string): Uint8Array => new TextEncoder().encode(text);
const textOf = (note?: WalletRecord): string => new TextDecoder().decode(note?.body);

export function showNotes(wallet: SharedWallet, sync: Sync): void {
  async function edit(read?: WalletRecord, draft?: Record<string, string>): Promise<void> {
    find<HTMLInputElement>("#note [name=title]").readOnly = read !== undefined;
    const form = await ask("note", draft ?? { title: read?.name ?? "", text: textOf(read), label: read?.fields.label ?? "" });
    if (!form) return;
    const edited = { name: form.title, kind: KIND, body: bytesOf(form.text), fields: { label: form.label } };
    try {
      // Unlike `put`, this keeps a change that has arrived while the form was open.
      await wallet.putEdited(edited, read);
    } catch (error) {
      return edit(read, { ...form, failure: (error as Error).message });
    }
    sync.changed();
  }

  async function remove(name: string): Promise<void> {
    if (!(await ask("delete", { title: name }))) return;
    await wallet.delete(name);
    sync.changed();
  }

  async function settle(name: string, conflict?: number): Promise<void> {
    await wallet.settle(name, conflict);
    sync.changed();
  }

  /** Each number is a transaction, which returns once two data centres have it. */
  async function count(): Promise<void> {
    for (let number = 1; number <= LAST_NUMBER; number++) {
      await wallet.update((transaction) => {
        const note = transaction.get(NUMBERS);
        const text = `${textOf(note)} ${number}`.trimStart();
        transaction.put({ ...note, name: NUMBERS, kind: KIND, body: bytesOf(text) });
      });
      sync.changed();
      await new Promise((resolve) => setTimeout(resolve, COUNT_PAUSE_MS));
    }
  }

  function renderConflict(name: string, other: WalletRecord | undefined, number: number): HTMLElement {
    return element(
      "div.conflict",
      element("strong", "Conflict with another edit:"),
      element("p", textOf(other), " ", element("span.label", other?.fields.label ?? "")),
      button("Keep only this", `Keep only this: conflict ${number} of ${name}`, () => settle(name, number)),
    );
  }

  function render({ record, conflicts }: RecordInfo): HTMLElement[] {
    if (record?.kind !== KIND) return [];
    const { name, fields } = record;
    const heading = element(
      "div.row",
      element("h3", name, " ", element("span.label", fields.label ?? "")),
      button("Edit", `Edit ${name}`, () => edit(wallet.get(name))),
      button("Delete", `Delete ${name}`, () => remove(name)),
    );
    const others = conflicts.map((conflict, at) => renderConflict(name, conflict.record, at + 1));
    const keep = others.length > 0 ? button("Keep only this", `Keep only this: the text of ${name}`, () => settle(name)) : "";
    return [element("li", heading, element("p", textOf(record)), keep, ...others)];
  }

  onClick("#new-note", () => edit());
  onClick("#count", count);
  sync.onChange(() => fill("#notes", wallet.list().flatMap(render)));
}
