// The errors of the package. A wrong type of argument causes a `TypeError` instead.

/** How to react: give up, change the call, try again later, or distrust the data. */
export type ErrorClass = "refused" | "usage" | "unavailable" | "integrity";

export class HoldfastError extends Error {
  static {
    this.prototype.name = "HoldfastError";
  }

  readonly class: ErrorClass;
  /** Stable, such as `no_such_record` or `member_inactive`. */
  readonly code: string;
  /** If a transaction may have been committed, `resolve` takes this text. */
  readonly doubt?: string;

  constructor(errorClass: ErrorClass, code: string, message: string, doubt?: string) {
    super(message);
    [this.class, this.code, this.doubt] = [errorClass, code, doubt];
  }
}

/** From the class `Wallet`: a refusal by the cluster with its code, or `unavailable` if no node answered in time. */
export class ClusterError extends HoldfastError {
  static {
    this.prototype.name = "ClusterError";
  }

  constructor(code: string, message: string) {
    super(code === "unavailable" ? code : "refused", code, message);
  }
}
