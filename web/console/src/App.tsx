import { Inbox, Layers, LogOut, MailWarning, Server, ShieldOff, UserRound, UsersRound } from "lucide-react";
import { Permission } from "@tapedeck/client/api";
import { Link, Redirect, Route, Switch, useLocation } from "wouter";
import { hasToken, signOut, useIdentity, usePermission } from "./data/session";
import { ClusterPage } from "./pages/Cluster";
import { DeadLettersPage, DeadLetterTopicPage } from "./pages/DeadLetters";
import { GroupPage } from "./pages/Group";
import { GroupsPage } from "./pages/Groups";
import { SignInPage } from "./pages/SignIn";
import { SubscriptionPage } from "./pages/Subscription";
import { SubscriptionsPage } from "./pages/Subscriptions";
import { TopicPage } from "./pages/Topic";
import { TopicsPage } from "./pages/Topics";
import { useFocusRecovery } from "./ui/focus";
import { Brand, Card, Page } from "./ui/layout";
import { useParams } from "./ui/params";
import { Empty, Loaded, Toast } from "./ui/status";

const sections = [
  { path: "/cluster", name: "Cluster", Icon: Server },
  { path: "/topics", name: "Topics", Icon: Layers },
  { path: "/subscriptions", name: "Subscriptions", Icon: Inbox },
  { path: "/groups", name: "Groups", Icon: UsersRound },
  { path: "/dead-letters", name: "Dead letters", Icon: MailWarning },
];

export function App() {
  const identity = useIdentity();
  useFocusRecovery();
  if (identity.data === null) return <SignInPage />;
  return (
    <div className="app">
      <a className="skip" href="#main">
        Skip to content
      </a>
      <Sidebar />
      <main id="main" tabIndex={-1}>
        {identity.data ? <Routes /> : <Loaded query={identity}>{() => null}</Loaded>}
      </main>
      <Toast />
    </div>
  );
}

function Sidebar() {
  const [location] = useLocation();
  const identity = useIdentity().data;
  return (
    <aside>
      <Brand />
      <nav aria-label="Main">
        {sections.map(({ path, name, Icon }) => (
          <Link key={path} href={path} aria-current={location.startsWith(path) ? "page" : undefined}>
            <Icon /> {name}
          </Link>
        ))}
      </nav>
      <footer>
        {identity?.authenticationEnabled === false && (
          <span>
            <ShieldOff /> Authentication is off
          </span>
        )}
        {identity?.principal && (
          <span>
            <UserRound /> {identity.principal}
          </span>
        )}
        {hasToken() && (
          <button onClick={signOut}>
            <LogOut /> Sign out
          </button>
        )}
        <a href="/console/assets/licenses.txt">Third-party licenses</a>
      </footer>
    </aside>
  );
}

function Routes() {
  const canMonitor = usePermission(Permission.MONITOR);
  const [get] = useParams();
  return (
    <Switch>
      <Route path="/">
        <Redirect to={canMonitor ? "/cluster" : "/topics"} replace />
      </Route>
      <Route path="/cluster" component={ClusterPage} />
      <Route path="/topics" component={TopicsPage} />
      <Route path="/topics/:name/:tab?">{({ name, tab }) => <TopicPage key={name} name={name} tab={tab} />}</Route>
      <Route path="/subscriptions" component={SubscriptionsPage} />
      <Route path="/subscriptions/:topic/:name">
        {({ topic, name }) => <SubscriptionPage key={`${topic}/${name}`} name={`${topic}/${name}`} />}
      </Route>
      <Route path="/groups">{get("name") ? <GroupPage key={get("name")} name={get("name")} /> : <GroupsPage />}</Route>
      <Route path="/dead-letters" component={DeadLettersPage} />
      <Route path="/dead-letters/:name">{({ name }) => <DeadLetterTopicPage key={name} name={name} />}</Route>
      <Route>
        <Page title="Page not found">
          <Card>
            <Empty title="The console has no page at this address">
              <Link href="/topics">Go to topics</Link>
            </Empty>
          </Card>
        </Page>
      </Route>
    </Switch>
  );
}
