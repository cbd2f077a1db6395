// Keeps the keyboard's place in a view. If the focused control is removed or disabled, as often happens after an action,
// the browser gives the focus to the page as a whole. Here, the nearest element around the control takes it instead,
// and returns it if the control is enabled again.

/** Call this once at page load. */
export function startFocus(): void {
  /** The control that had the focus last, and then the elements around it. */
  let path: readonly HTMLElement[] = [];
  let substitute: HTMLElement | undefined;
  addEventListener("focusin", (event) => {
    if (event.target === substitute) return;
    substitute = undefined;
    path = event.composedPath().filter((one): one is HTMLElement => one instanceof HTMLElement && isInView(one));
  });
  const restore = () => {
    const [control] = path;
    const nearest = path.find((one) => one.isConnected && !one.matches(":disabled"));
    const active = document.activeElement;
    const hasUserMoved = active !== document.body && active !== control && active !== substitute;
    if (nearest === undefined || hasUserMoved || nearest === (substitute ?? control)) return;
    substitute = nearest === control ? undefined : nearest;
    if (substitute !== undefined && !substitute.hasAttribute("tabindex")) makeFocusableOnce(substitute);
    nearest.focus({ preventScroll: true });
  };
  new MutationObserver(restore).observe(document.body, {
    subtree: true,
    childList: true,
    attributeFilter: ["disabled"],
  });
}

function isInView(element: HTMLElement): boolean {
  return element.closest("main") !== null;
}

function makeFocusableOnce(element: HTMLElement): void {
  element.tabIndex = -1;
  element.addEventListener("blur", () => element.removeAttribute("tabindex"), { once: true });
}
