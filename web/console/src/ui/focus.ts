import { useEffect } from "react";

/**
 * Moves the keyboard's focus to the page's heading when the focused element is removed, for example by a navigation.
 * Otherwise it would fall to the document, and a screen reader would announce nothing.
 */
export function useFocusRecovery(): void {
  useEffect(() => {
    let focused: Element | undefined;
    const remember = ({ target }: FocusEvent) => (focused = target as Element);
    const observer = new MutationObserver(() => {
      const isLost = focused && !focused.isConnected && document.activeElement === document.body;
      if (isLost) document.querySelector("h1")?.focus({ preventScroll: true });
    });
    document.addEventListener("focusin", remember);
    observer.observe(document.body, { childList: true, subtree: true });
    return () => {
      document.removeEventListener("focusin", remember);
      observer.disconnect();
    };
  }, []);
}
