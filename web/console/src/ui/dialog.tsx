import { useMutation } from "@tanstack/react-query";
import { TapedeckError } from "@tapedeck/client";
import { Permission } from "@tapedeck/client/api";
import { Trash2, X, type LucideIcon } from "lucide-react";
import {
  cloneElement,
  createContext,
  use,
  useId,
  useLayoutEffect,
  useRef,
  useState,
  type ReactElement,
  type ReactNode,
} from "react";
import { useLocation } from "wouter";
import { refresh } from "../data/queries";
import { groupPrefix, usePermission } from "../data/session";
import { Name } from "./layout";
import { Notice, toast } from "./status";

export function Dialog({
  title,
  className,
  onClose,
  children,
}: {
  title: string;
  className?: string;
  onClose: () => void;
  children: ReactNode;
}) {
  const ref = useRef<HTMLDialogElement>(null);
  useLayoutEffect(() => {
    const dialog = ref.current!;
    const opener = document.activeElement as HTMLElement | null;
    dialog.showModal();
    dialog.querySelector<HTMLElement>("input:not([type=checkbox]), select, textarea")?.focus();
    return () => queueMicrotask(() => opener?.focus());
  }, []);
  return (
    <dialog
      ref={ref}
      className={className}
      aria-label={title}
      onClose={(event) => event.target === ref.current && onClose()}
    >
      <header>
        <h2>
          <Name>{title}</Name>
        </h2>
        <button className="quiet" aria-label="Close" onClick={onClose}>
          <X />
        </button>
      </header>
      {children}
    </dialog>
  );
}

const CloseAction = createContext(() => {});

interface ActionProps {
  label: string;
  Icon: LucideIcon;
  primary?: boolean;
  needs: [Permission, resource?: string];
  /** A FormDialog, which is mounted while it is open. */
  children: ReactNode;
}

/** A button that opens a form. It is disabled if the user lacks the permission. */
export function Action({ label, Icon, primary, needs, children }: ActionProps) {
  const [openedAs, setOpenedAs] = useState<string>();
  // A button such as Pause becomes its opposite when somebody else acts. Its dialog closes, and it keeps the focus.
  const open = openedAs === label;
  if (openedAs !== undefined && !open) setOpenedAs(undefined);
  const allowed = usePermission(...needs);
  return (
    <>
      <button
        className={primary ? "primary" : undefined}
        disabled={!allowed}
        title={allowed ? undefined : `Requires the ${Permission[needs[0]].toLowerCase()} permission`}
        onClick={() => setOpenedAs(label)}
      >
        <Icon /> {label}
      </button>
      {open && <CloseAction value={() => setOpenedAs(undefined)}>{children}</CloseAction>}
    </>
  );
}

interface FormDialogProps {
  title: string;
  submit: string;
  danger?: boolean;
  disabled?: boolean;
  /** Returns the confirmation to show. If it throws, the form stays open with its input. */
  onSubmit: (field: (name: string) => string) => Promise<string>;
  children: ReactNode;
}

export function FormDialog({ title, submit, danger, disabled, onSubmit, children }: FormDialogProps) {
  const close = use(CloseAction);
  // isPending changes only at a later render, and the second click of a double click can come before that.
  const isSubmitted = useRef(false);
  const { mutate, isPending, error } = useMutation({
    mutationFn: (form: FormData) => onSubmit((name) => (form.get(name) as string | null) ?? ""),
    onSuccess: toast,
    onError: () => (isSubmitted.current = false),
    onSettled: refresh,
  });
  return (
    <Dialog title={title} onClose={close}>
      <form
        autoComplete="off"
        spellCheck={false}
        onSubmit={(event) => {
          event.preventDefault();
          if (isSubmitted.current) return;
          isSubmitted.current = true;
          mutate(new FormData(event.currentTarget), { onSuccess: close });
        }}
      >
        <div className="body">{children}</div>
        {error && (
          <Notice tone="bad">
            {error.message}
            {error instanceof TapedeckError && error.outcomeUnknown && (
              <p>The request may have taken effect. Check before you repeat it.</p>
            )}
          </Notice>
        )}
        <footer>
          <button type="button" onClick={close}>
            {isPending ? "Close" : "Cancel"}
          </button>
          <button className={danger ? "danger" : "primary"} disabled={disabled || isPending}>
            {isPending ? "Working…" : submit}
          </button>
        </footer>
      </form>
    </Dialog>
  );
}

export function Field({
  label,
  hint,
  children,
}: {
  label: string;
  hint?: string;
  children: ReactElement<{ id: string; "aria-describedby"?: string }>;
}) {
  const id = useId();
  return (
    <div className="field">
      <label htmlFor={id}>
        <Name>{label}</Name>
      </label>
      {cloneElement(children, { id, "aria-describedby": hint && `${id}-hint` })}
      {hint && <small id={`${id}-hint`}>{hint}</small>}
    </div>
  );
}

interface DeleteProps {
  kind: "topic" | "subscription" | "group";
  name: string;
  onDelete: (field: (name: string) => string) => Promise<unknown>;
  children: ReactNode;
}

export function DeleteAction(props: DeleteProps) {
  return (
    <Action
      label="Delete"
      Icon={Trash2}
      needs={[Permission.MANAGE, (props.kind === "group" ? groupPrefix : "") + props.name]}
    >
      <DeleteDialog {...props} />
    </Action>
  );
}

function DeleteDialog({ kind, name, onDelete, children }: DeleteProps) {
  const [typed, setTyped] = useState("");
  const [, navigate] = useLocation();
  return (
    <FormDialog
      title={`Delete ${kind}`}
      submit="Delete permanently"
      danger
      disabled={typed !== name}
      onSubmit={async (field) => {
        await onDelete(field);
        navigate(`/${kind}s`);
        return `Deleted ${name}`;
      }}
    >
      {children}
      <Field label={`Type ${name} to confirm`}>
        <input value={typed} onChange={(event) => setTyped(event.target.value)} />
      </Field>
    </FormDialog>
  );
}
